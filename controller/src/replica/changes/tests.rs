use super::*;
use rempart_model::State;

/// Returns a host object from the golden rows. Only its name and kind matter here.
fn host_object() -> Arc<Object> {
    let text = include_str!("../../../model/testdata/golden/rows/0017-host.json");
    Arc::new(Object::read(text).expect("a row of a host"))
}

#[test]
fn change_is_delivered_only_after_publication() {
    let changes = Arc::new(ChangeTracker::default());
    let object = host_object();
    let host = changes.subscribe(object.urn.name());
    changes.note(&object);
    assert!(host.take().is_empty(), "no State is published that has it");
    changes.publish();
    assert_eq!(host.take(), [object.urn.clone()].into());
    assert!(host.take().is_empty(), "once");
}

/// Such a subscriber reads an older State, so it must be notified of the change which that State lacks.
#[test]
fn subscriber_between_change_and_publication_is_notified() {
    let changes = Arc::new(ChangeTracker::default());
    let object = host_object();
    changes.note(&object);
    let host = changes.subscribe(object.urn.name());
    changes.publish();
    assert_eq!(host.take(), [object.urn.clone()].into());
}

#[test]
fn second_session_takes_over() {
    let changes = Arc::new(ChangeTracker::default());
    let object = host_object();
    let first = changes.subscribe(object.urn.name());
    let second = changes.subscribe(object.urn.name());
    drop(changes.subscribe("another"));
    changes.notify_all(&State::default());
    assert!(first.take().is_empty());
    assert_eq!(second.take().len(), 1, "the host itself");
    drop(first);
    changes.note(&object);
    changes.publish();
    assert_eq!(second.take(), [object.urn.clone()].into(), "the end of the first is not that of the second");
}

#[test]
fn host_change_notifies_only_its_watchers() {
    use futures::FutureExt as _;
    let changes = Arc::new(ChangeTracker::default());
    let object = host_object();
    let watches =
        [changes.watch(object.urn.name()), changes.watch(object.urn.name()), changes.watch("another")];
    let notified =
        || watches.iter().map(|watch| watch.changed().now_or_never().is_some()).collect::<Vec<_>>();
    changes.note(&object);
    assert_eq!(notified(), [false, false, false], "no State is published that has it");
    changes.publish();
    assert_eq!(notified(), [true, true, false]);
    assert_eq!(notified(), [false, false, false], "once");
    changes.notify_all(&State::default());
    assert_eq!(notified(), [true, true, true]);
    let [first, second, another] = watches;
    drop((first, another));
    changes.note(&object);
    changes.publish();
    assert!(second.changed().now_or_never().is_some(), "the end of the first is not that of the second");
    drop(second);
    assert!(changes.watched.lock().is_empty(), "ended subscriptions are removed");
}

#[test]
fn change_of_a_migrating_volume_notifies_the_target() {
    let changes = Arc::new(ChangeTracker::default());
    let text = include_str!("../../../model/testdata/golden/rows/0089-block-storage.json");
    let target = changes.subscribe("h2");
    changes.note(&Object::read(text).expect("a row of a volume"));
    changes.publish();
    assert_eq!(target.take(), [Urn::global(Kind::Migration, "")].into());
}
