//! DNS records of a network's instances and load balancers: `web-1.internal`, `web-1` alone, and the reverse names of their addresses.
//!
//! The agent is authoritative for all of `internal`, so no query for a name in it leaves the host.

use std::collections::HashMap;
use std::net::IpAddr;

use simple_dns::rdata::{A, AAAA, PTR, RData, SOA};
use simple_dns::{CLASS, Name, OPCODE, Packet, PacketFlag, RCODE, ResourceRecord};

use crate::network::Network;

/// The domain of instances. ICANN reserves it for private networks.
pub(crate) const DOMAIN: &str = "internal";

/// TTL of records, in seconds. It is short because an instance may be recreated under the same name.
const LIFETIME: u32 = 30;

/// TTL of a negative answer, in seconds. It is short because the instance may be about to be created.
const NEGATIVE_TTL: u32 = 5;

/// Largest UDP response without EDNS (RFC 1035).
const PLAIN_UDP_SIZE: u16 = 512;

/// Largest UDP response with EDNS. It fits the smallest IPv6 MTU.
const EDNS_UDP_SIZE: u16 = 1232;

const HEADER_SIZE: usize = 12;

/// Transport of a query, which limits the size of its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
}

/// DNS records by lower-case name.
#[derive(Debug, Clone, Default)]
pub(crate) struct DnsRecords(HashMap<String, Vec<RData<'static>>>);

impl DnsRecords {
    pub(crate) fn from_network(network: &Network) -> DnsRecords {
        let mut names = DnsRecords::default();
        let local = network.nics.iter().map(|nic| (&nic.hostname, &nic.addresses));
        let remote = network.remote_nics.iter().map(|nic| (&nic.hostname, &nic.addresses));
        let guests: Vec<_> = local.chain(remote).collect();
        // An instance keeps its name to itself, so that a new balancer cannot divert its traffic.
        let balancers = network.balancers.iter().map(|balancer| (&balancer.hostname, &balancer.addresses));
        let balancers = balancers.filter(|(name, _)| !guests.iter().any(|(guest, _)| guest == name));
        for (hostname, addresses) in guests.iter().copied().chain(balancers) {
            let host = hostname.to_ascii_lowercase();
            let fqdn = format!("{host}.{DOMAIN}");
            // Older controllers send no host name for remote NICs.
            let Some(name) = Name::new(&fqdn).ok().filter(|_| !host.is_empty()) else { continue };
            for address in addresses {
                let record = match address {
                    IpAddr::V4(v4) => RData::A(A::from(*v4)),
                    IpAddr::V6(v6) => RData::AAAA(AAAA::from(*v6)),
                };
                names.0.entry(host.clone()).or_default().push(record.clone());
                names.0.entry(fqdn.clone()).or_default().push(record);
                names.0.insert(reverse(*address), vec![RData::PTR(PTR(name.clone().into_owned()))]);
            }
        }
        names
    }

    /// Returns the response to a query about an instance or a name in [`DOMAIN`], and `None` for any other query.
    pub(crate) fn answer(&self, query: &Query<'_>) -> Option<Vec<u8>> {
        let [question] = query.packet.questions.as_slice() else { return None };
        let name = question.qname.to_string().to_ascii_lowercase();
        let in_domain = name.rsplit('.').next() == Some(DOMAIN);
        let known = self.0.get(&name);
        if known.is_none() && !in_domain {
            return None;
        }
        if query.packet.opcode() != OPCODE::StandardQuery {
            return query.error(RCODE::NotImplemented);
        }
        let mut response = query.response();
        response.set_flags(PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_AVAILABLE);
        let record = |data: &RData<'static>| {
            ResourceRecord::new(question.qname.clone(), CLASS::IN, LIFETIME, data.clone())
        };
        let records = known.into_iter().flatten().map(record).chain((name == DOMAIN).then(authority));
        response.answers = records
            .filter(|record| record.match_qtype(question.qtype) && record.match_qclass(question.qclass))
            .collect();
        if known.is_none() && name != DOMAIN {
            *response.rcode_mut() = RCODE::NameError;
        }
        if in_domain && response.answers.is_empty() {
            response.name_servers.push(authority());
        }
        query.encode(response)
    }
}

/// Returns the SOA record of [`DOMAIN`], which sets the TTL of negative answers (RFC 2308).
fn authority<'a>() -> ResourceRecord<'a> {
    let domain = Name::new_unchecked(DOMAIN);
    let soa = SOA {
        mname: domain.clone(),
        rname: Name::new_unchecked("nobody.invalid"),
        serial: 1,
        refresh: 3600,
        retry: 600,
        expire: 86_400,
        minimum: NEGATIVE_TTL,
    };
    ResourceRecord::new(domain, CLASS::IN, NEGATIVE_TTL, RData::SOA(soa))
}

/// A guest's DNS query.
pub(crate) struct Query<'a> {
    packet: Packet<'a>,
    transport: Transport,
    edns: Option<Edns>,
}

/// The OPT record of a query (RFC 6891). It is read and written here because simple-dns 0.13 misplaces its version field.
#[derive(Clone, Copy)]
struct Edns {
    udp_size: u16,
    version: u8,
    /// The DO flag, masked but not shifted.
    dnssec_ok: u8,
}

impl Edns {
    /// Reads the record that follows the only question of a query.
    fn parse(query: &[u8]) -> Option<Edns> {
        let mut end = HEADER_SIZE;
        while let length @ 1.. = *query.get(end)? {
            end += usize::from(length) + 1;
        }
        // The name's last byte, type and class.
        let [0, 0, 41, high, low, _, version, flags, ..] = *query.get(end + 5..)? else { return None };
        Some(Edns { udp_size: u16::from_be_bytes([high, low]), version, dnssec_ok: flags & 0x80 })
    }

    /// Appends the OPT record of a response, with BADVERS if the query has a later version.
    fn append_to(self, response: &mut Vec<u8>) {
        let [high, low] = EDNS_UDP_SIZE.to_be_bytes();
        response.extend([0, 0, 41, high, low, u8::from(self.version > 0), 0, self.dnssec_ok, 0, 0, 0]);
        // The number of additional records.
        response[HEADER_SIZE - 1] += 1;
    }
}

impl<'a> Query<'a> {
    /// Returns `None` for a malformed message or a response.
    pub(crate) fn parse(message: &'a [u8], transport: Transport) -> Option<Query<'a>> {
        let packet = Packet::parse(message).ok().filter(|packet| !packet.has_flags(PacketFlag::RESPONSE))?;
        Some(Query { packet, transport, edns: Edns::parse(message) })
    }

    /// Returns a response that has only an error code.
    pub(crate) fn error(&self, code: RCODE) -> Option<Vec<u8>> {
        let mut response = self.response();
        *response.rcode_mut() = code;
        self.encode(response)
    }

    fn response(&self) -> Packet<'a> {
        let mut response = Packet::new_reply(self.packet.id());
        *response.opcode_mut() = self.packet.opcode();
        if self.packet.has_flags(PacketFlag::RECURSION_DESIRED) {
            response.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        response.questions.clone_from(&self.packet.questions);
        response
    }

    /// Encodes a response. One that is too large for the transport is truncated, and the guest retries over TCP.
    fn encode(&self, response: Packet<'_>) -> Option<Vec<u8>> {
        let encode = |response: &Packet<'_>| {
            let mut message = response.build_bytes_vec_compressed().ok()?;
            if let Some(edns) = self.edns {
                edns.append_to(&mut message);
            }
            Some(message)
        };
        if self.edns.is_some_and(|edns| edns.version > 0) {
            return encode(&self.response());
        }
        let limit = match (self.transport, self.edns) {
            (Transport::Tcp, _) => u16::MAX,
            (Transport::Udp, Some(edns)) => edns.udp_size.clamp(PLAIN_UDP_SIZE, EDNS_UDP_SIZE),
            (Transport::Udp, None) => PLAIN_UDP_SIZE,
        };
        encode(&response).filter(|message| message.len() <= limit.into()).or_else(|| {
            let mut truncated = self.response();
            truncated.set_flags(PacketFlag::TRUNCATION);
            encode(&truncated)
        })
    }
}

/// Returns the reverse DNS name of an address.
fn reverse(address: IpAddr) -> String {
    match address {
        IpAddr::V4(v4) => {
            let [a, b, c, d] = v4.octets();
            format!("{d}.{c}.{b}.{a}.in-addr.arpa")
        }
        IpAddr::V6(v6) => {
            let digits = format!("{:032x}", u128::from(v6));
            digits.chars().rev().flat_map(|digit| [digit, '.']).chain("ip6.arpa".chars()).collect()
        }
    }
}
