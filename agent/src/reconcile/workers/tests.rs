use super::*;
use crate::ledger::SharedLedger;
use crate::plan::tests::{INSTANCE, record, settled};
use crate::reconcile::tests::{TIMEOUT, TestHost};

const MOST: usize = 3;

fn workers(executor: &Executor) -> (WorkerPool, mpsc::UnboundedReceiver<SequenceOutcome>) {
    let (ended_tx, ended) = mpsc::unbounded_channel();
    (WorkerPool::new(executor.clone(), MOST, ended_tx), ended)
}

/// A step of an object of this number.
fn sequence(number: u128, action: Action) -> StepSequence {
    let steps = ObjectSteps {
        object: Object::Instance(Uuid::from_u128(number)),
        request_id: None,
        actions: vec![action],
    };
    StepSequence { claims: BTreeSet::new(), steps: vec![steps] }
}

/// Returns a sequence that blocks while the ledger is locked.
fn recording(number: u128) -> StepSequence {
    sequence(number, Action::RecordPower(Uuid::from_u128(number), settled()))
}

/// Holds the ledger's lock until the returned sender is dropped.
fn hold(ledger: SharedLedger) -> std::sync::mpsc::Sender<()> {
    let (release, released) = std::sync::mpsc::channel();
    let (taken, is_taken) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let _held = ledger.lock();
        taken.send(()).unwrap();
        let _ = released.recv();
    });
    is_taken.recv().unwrap();
    release
}

async fn wait_until(workers: &WorkerPool, is_so: impl Fn(&WorkQueue) -> bool) {
    let waits = async {
        while !is_so(&workers.0.work.lock()) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, waits).await.expect("it never came to that");
}

#[tokio::test]
async fn pool_grows_for_slow_steps_up_to_its_limit() {
    let host = TestHost::new();
    let (core, agent) = host.core("boot-1");
    let (workers, mut ended) = workers(&core.executor);
    let held = hold(agent.ledger.clone());
    (0..10).for_each(|number| workers.submit(recording(number)));
    wait_until(&workers, |work| work.waiting.len() == 10 - MOST && !work.is_watched).await;
    assert_eq!(workers.0.work.lock().at_work, MOST);
    drop(held);
    for _ in 0..10 {
        let SequenceOutcome { outcomes, .. } = ended.recv().await.unwrap();
        assert!(matches!(outcomes[..], [(_, Some(Ok(())))]));
    }
    wait_until(&workers, |work| work.at_work == 0).await;
    workers.submit(recording(10));
    ended.recv().await.unwrap();
}

#[tokio::test]
async fn draining_finishes_running_steps_and_starts_none() {
    let host = TestHost::new();
    let (core, agent) = host.core("boot-1");
    let (workers, mut ended) = workers(&core.executor);
    let held = hold(agent.ledger.clone());
    (0..10).for_each(|number| workers.submit(recording(number)));
    wait_until(&workers, |work| work.waiting.len() == 10 - MOST).await;
    let mut dismissed = Box::pin(workers.drain());
    tokio::select! {
        biased;
        () = &mut dismissed => panic!("steps are under way"),
        () = std::future::ready(()) => {}
    }
    drop(held);
    dismissed.await;
    let count = std::iter::from_fn(|| ended.try_recv().ok()).count();
    assert_eq!(count, MOST);
}

#[tokio::test]
async fn panic_fails_only_its_object() {
    let host = TestHost::new();
    let (core, _agent) = host.core("boot-1");
    let (workers, mut ended) = workers(&core.executor);
    // The hypervisor on stage insists on disks.
    let guest =
        crate::plan::guest(&core.executor.host, &Default::default(), &record(), &Default::default()).unwrap();
    workers.submit(sequence(INSTANCE.as_u128(), Action::Define(guest)));
    let SequenceOutcome { outcomes, .. } = ended.recv().await.unwrap();
    let [(object, Some(Err(ActionError::Panicked(why))))] = &outcomes[..] else { panic!("{outcomes:?}") };
    assert_eq!((*object, why.as_str()), (Object::Instance(INSTANCE), "defined before its disks were made"));
    workers.submit(recording(1));
    let SequenceOutcome { outcomes, .. } = ended.recv().await.unwrap();
    assert!(matches!(outcomes[..], [(_, Some(Ok(())))]));
}
