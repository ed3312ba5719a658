//! Default routes that apply only to packets with a mark. Each has a routing table whose id is the mark, and a rule that selects it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use netlink_bindings::traits::{NetlinkRequest, Protocol};
use netlink_bindings::utils::{find_attr, push_header};

use super::netlink::Netlink;
use super::tables::{DEFAULT_ROUTES, NextHop, family, set_route};

/// Message types of `NETLINK_ROUTE` (`linux/rtnetlink.h`), each with its flags.
const ADD: (u16, u16) = (32, 0x600);
const DELETE: (u16, u16) = (33, 0);
const LIST: (u16, u16) = (34, 0x300);

/// The size of `fib_rule_hdr`, and the position of its action.
const HEADER: usize = 12;
const ACTION: usize = 7;
const LOOK_UP: u8 = 1;

/// Attributes of a rule (`linux/fib_rules.h`).
const PRIORITY: u16 = 6;
const MARK: u16 = 10;
const TABLE: u16 = 15;

/// The priority of all these rules, which puts them between the local and the main table.
const OWN_PRIORITY: u32 = 100;

/// Makes `routes` the only marked routes of the calling thread's namespace, for both IP versions.
pub(crate) fn write(netlink: &mut Netlink, routes: &BTreeMap<u32, NextHop>) -> io::Result<()> {
    for everywhere in DEFAULT_ROUTES {
        let any = everywhere.addr();
        let mut present = BTreeSet::new();
        netlink.dump(&RuleRequest::new(LIST, any, None), |rule| {
            let mark = rule.get(HEADER..).and_then(|attributes| find_attr(attributes, MARK)?.try_into().ok());
            present.extend(mark.map(u32::from_ne_bytes));
        })?;
        for (mark, hop) in routes {
            // A route disappears with its device, so a rule does not prove that it exists.
            set_route(netlink, *mark, everywhere, Some(*hop), true)?;
            if !present.remove(mark) {
                netlink.change(&RuleRequest::new(ADD, any, Some(*mark)))?;
            }
        }
        for mark in present {
            if let Err(error) = set_route(netlink, mark, everywhere, None, false) {
                tracing::debug!(%error, mark, "a marked route has disappeared with its device");
            }
            netlink.change(&RuleRequest::new(DELETE, any, Some(mark)))?;
        }
    }
    Ok(())
}

struct RuleRequest {
    kind: (u16, u16),
    payload: Vec<u8>,
}

impl RuleRequest {
    /// Builds a request for the IP version of `address`, about the rule for `mark` if there is one.
    fn new(kind: (u16, u16), address: IpAddr, mark: Option<u32>) -> RuleRequest {
        let mut payload = vec![0; HEADER];
        payload[0] = family(address);
        if let Some(mark) = mark {
            payload[ACTION] = LOOK_UP;
            for (attribute, value) in [(PRIORITY, OWN_PRIORITY), (MARK, mark), (TABLE, mark)] {
                push_header(&mut payload, attribute, 4);
                payload.extend(value.to_ne_bytes());
            }
        }
        RuleRequest { kind, payload }
    }
}

impl NetlinkRequest for RuleRequest {
    type ReplyType<'a> = &'a [u8];

    fn protocol(&self) -> Protocol {
        Protocol::Raw { protonum: 0, request_type: self.kind.0 }
    }

    fn flags(&self) -> u16 {
        self.kind.1
    }

    fn payload(&self) -> &[u8] {
        &self.payload
    }

    fn decode_reply(buffer: &[u8]) -> &[u8] {
        buffer
    }
}
