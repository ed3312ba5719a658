//! Samples of the commands and the stored data of failovers.

use rempart_api::failover::BmcStatus;
use rempart_api::fleet::HostSpec;
use rempart_api::{Kind, Urn};
use rempart_model::{
    BlocklistEntry, Command, Detail, FailoverCommand, FailoverStep, Fence, HostAction, HostCommand, Object,
};

use crate::{time, uuid};

pub(crate) fn commands() -> Vec<Command> {
    let urn = Urn::in_workspace(Kind::Instance, "t1", "w1", "vm");
    let steps = [
        FailoverStep::Fence(7),
        FailoverStep::Blocklisted { fence: 8, pool: uuid(8) },
        FailoverStep::Evacuate { urn: urn.clone(), target: Some("h2".into()), recovery: false },
        FailoverStep::Evacuate { urn, target: None, recovery: true },
        FailoverStep::PoweredOff(time(3)),
        FailoverStep::BmcChecked { version: 2, trouble: Some("wrong password".into()) },
        FailoverStep::Lift,
        FailoverStep::Lifted(8),
    ];
    let steps = steps.map(|step| Command::Failover(Box::new(FailoverCommand { host: "h1".into(), step })));
    let actions = [HostAction::Fence, HostAction::PowerOff, HostAction::Recover].map(|action| {
        Command::Host(HostCommand { urn: Urn::global(Kind::Host, "h1"), if_unmodified_since: None, action })
    });
    steps.into_iter().chain(actions).collect()
}

pub(crate) fn rows(known: &[Object]) -> Vec<Object> {
    let has_pool =
        |object: &&Object| matches!(&object.detail, Detail::Host(host) if !host.report.pools.is_empty());
    let samples = [known.iter().find(has_pool), known.iter().find(|object| object.migration().is_some())];
    let fenced = |known: Option<&Object>| {
        let (mut object, addresses) = (known.unwrap().clone(), vec![[10, 0, 0, 1].into()]);
        match &mut object.detail {
            Detail::Host(host) => {
                host.report.pools[0].client_addresses.clone_from(&addresses);
                host.report.system_uuid = Some(uuid(9));
                host.bmc =
                    Some(BmcStatus { verified_at: Some(time(2)), trouble: Some("wrong password".into()) });
                object.spec = HostSpec {
                    zone: "a".into(),
                    bmc_url: Some("https://10.0.9.1".into()),
                    bmc_username: Some("rempart".into()),
                    bmc_password: Some("sealed:v1:AAAA".into()),
                    bmc_certificate_sha256: Some("ab".repeat(32)),
                    ..HostSpec::default()
                }
                .into();
                host.fence = Some(Box::new(Fence {
                    id: 8,
                    since: time(3),
                    blocklists: [(uuid(8), BlocklistEntry { addresses, confirmed: true })].into(),
                    power_off: true,
                    confirmed_by: Some("operator".into()),
                    recovering: true,
                    lifting: true,
                    evicted: [(uuid(2), 2)].into(),
                }));
            }
            Detail::Migration(migration) => migration.source_fenced = true,
            _ => {}
        }
        object
    };
    samples.map(fenced).into()
}

pub(crate) fn commands_of_version_5() -> [Command; 4] {
    use rempart_model::FenceObstacle::{BlocklistFailed, NoPeer, PeersSilent, Responds};
    [Responds, NoPeer, PeersSilent, BlocklistFailed("timed out".into())].map(|obstacle| {
        Command::Failover(Box::new(FailoverCommand {
            host: "h1".into(),
            step: FailoverStep::Obstructed(time(3), obstacle),
        }))
    })
}
