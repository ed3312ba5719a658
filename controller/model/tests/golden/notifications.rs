//! Samples of notification channels and their commands.

use rempart_api::notification::AffectedResource;
use rempart_api::{Kind, Urn};
use rempart_model::{
    BatchCommand, BatchOrigin, BatchStep, ChannelDetail, Command, Detail, EventType, NotificationCommand,
    NotificationStep, Object, Spec,
};
use serde_json::json;

use crate::{time, uuid};

fn urn() -> Urn {
    Urn::in_tenant(Kind::NotificationChannel, "t1", "c")
}

/// Returns a spec with all fields, although no valid one has both destinations.
fn spec() -> Spec {
    let topics = ["failover", "maintenance", "backups", "budgets", "certificates", "credentials"];
    let spec = json!({
        "email": "a@example.eu", "url": "https://example.eu", "signingSecret": "sealed:v1:AAAA", "topics": topics, "language": "fr",
    });
    Spec::parse(Kind::NotificationChannel, &spec).unwrap()
}

fn resource() -> AffectedResource {
    AffectedResource { reference: urn().to_string(), detail: Some("add-key".into()) }
}

pub(crate) fn commands() -> impl Iterator<Item = Command> {
    let steps = vec![BatchStep::ConfirmAddress(urn()), BatchStep::SendTest(urn())];
    let (key, id) = ((EventType::BudgetWarning, uuid(6)), || "1".to_owned());
    let deliveries = [
        NotificationStep::Alerts { raised: vec![(key, vec![resource()])], cleared: vec![key] },
        NotificationStep::Attempt { id: id(), attempts: 1 },
        NotificationStep::Delivered { id: id() },
        NotificationStep::Failed { id: id(), error: "No answer.".into(), is_permanent: true },
    ];
    let deliveries = deliveries
        .map(|step| Command::Notification(Box::new(NotificationCommand { channel: uuid(5), step })));
    deliveries.into_iter().chain([
        Command::Put(Box::new(crate::entries::put(urn(), spec()))),
        Command::Batch(Box::new(BatchCommand { origin: BatchOrigin::Client, expected: Vec::new(), steps })),
    ])
}

pub(crate) fn row(objects: &[Object]) -> Object {
    let notification = |delivery: &str| {
        let fields = json!({
            "id": "1", "type": "channel.test", "at": time(0), "resources": [resource()], "resourceCount": 7, "delivery": delivery,
            "attempts": 2, "nextAttemptAt": time(0), "error": "No answer.",
        });
        serde_json::from_value(fields).unwrap()
    };
    let detail = ChannelDetail {
        confirmed: true,
        count: 3,
        notifications: ["pending", "delivered", "failed"].map(notification).into(),
        alerts: EventType::ALL[..15].iter().map(|event| (*event, uuid(6))).collect(),
    };
    let pool = objects.iter().find(|object| object.spec.kind() == Kind::AddressPool).unwrap();
    Object { urn: urn(), spec: spec(), detail: Detail::Channel(Box::new(detail)), ..pool.clone() }
}
