//! Samples of the commands and the state of the audit trail.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use rempart_api::audit::tree::{AuditCheckpoint, AuditStream, CompactTree};
use rempart_model::{AuditCommand, AuditState, Command, CoreState, RefusedCall};

use crate::{time, uuid};

fn tree() -> CompactTree {
    CompactTree { size: 1, subtrees: vec!["AAAA".into()] }
}

fn checkpoint() -> AuditCheckpoint {
    AuditCheckpoint { at: time(0), start: tree(), first_index: 3, end_index: 9, note: "origin\n".into() }
}

fn stream() -> AuditStream {
    AuditStream {
        server: Some("tls://logs.example:6514".into()),
        sent_before: 9,
        error: Some("refused".into()),
    }
}

fn refused() -> RefusedCall {
    RefusedCall {
        request_id: uuid(5),
        actor: "bob".into(),
        action: "delete".into(),
        subject: "rempart.tenancy/v1/tenants/t1".into(),
        status: 403,
        reason: "forbidden".into(),
        address: None,
    }
}

pub(crate) const ADDRESS: Option<IpAddr> = Some(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7)));

pub(crate) fn commands_with_address() -> [Command; 2] {
    let refusal = AuditCommand::Refused(vec![RefusedCall { address: ADDRESS, ..refused() }]);
    [Command::Audit(Box::new(refusal)), bucket(ADDRESS)]
}

pub(crate) fn commands() -> [Command; 3] {
    [
        AuditCommand::Refused(vec![refused()]),
        AuditCommand::Checkpoint(checkpoint(), tree()),
        AuditCommand::Stream(stream()),
    ]
    .map(|command| Command::Audit(Box::new(command)))
}

pub(crate) fn core() -> CoreState {
    let audit = AuditState { checkpoint: Some(checkpoint()), tree: tree(), first_index: 1, stream: stream() };
    CoreState { audit: Arc::new(audit), ..CoreState::default() }
}

pub(crate) fn bucket(address: Option<IpAddr>) -> Command {
    let call = rempart_model::BucketCall {
        request_id: uuid(5),
        actor: "bob".into(),
        action: "create-bucket".into(),
        account: rempart_api::Urn::in_workspace(
            rempart_api::Kind::ObjectStorageAccount,
            "t1",
            "w1",
            "assets",
        ),
        bucket: "photos".into(),
        address,
    };
    Command::Audit(Box::new(AuditCommand::Bucket(call)))
}
