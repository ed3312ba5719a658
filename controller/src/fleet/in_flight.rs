//! Reports of an agent that are being written to the log.

use std::collections::{BTreeSet, VecDeque};

use futures::future::BoxFuture;
use rempart_model::ObjectReport;
use tonic::Status;

use super::proposals::ProposalOutcome;

/// Most reports of one agent in flight; the next one waits in the stream.
const MAX_REPORTS: usize = 16;
/// A report is at most about 6 KiB (its failure message is bounded), and an entry at most 2 MiB.
pub(super) const REPORTS_PER_ENTRY: usize = 200;

type Proposed<'a> = BoxFuture<'a, Result<ProposalOutcome, Status>>;

/// Pieces of one session's reports, in order; each report ends with its sequence number.
pub(super) struct InFlight<'a> {
    propose: Box<dyn Fn(Vec<ObjectReport>) -> Proposed<'a> + Send + 'a>,
    pieces: VecDeque<Piece<'a>>,
}

enum Piece<'a> {
    Chunk(Vec<ObjectReport>, Proposed<'a>),
    End(u64),
}

impl<'a> InFlight<'a> {
    pub(super) fn new(propose: impl Fn(Vec<ObjectReport>) -> Proposed<'a> + Send + 'a) -> Self {
        Self { propose: Box::new(propose), pieces: VecDeque::new() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    /// Whether another report may come.
    pub(super) fn has_capacity(&self) -> bool {
        self.pieces.len() < MAX_REPORTS
    }

    /// Proposes a piece of a report.
    pub(super) fn push_chunk(&mut self, objects: Vec<ObjectReport>) {
        let proposed = (self.propose)(objects.clone());
        self.pieces.push_back(Piece::Chunk(objects, proposed));
    }

    /// Marks the end of a report.
    pub(super) fn push_end(&mut self, sequence: u64) {
        self.pieces.push_back(Piece::End(sequence));
    }

    /// Waits until the oldest piece is applied or repeated; for ever if nothing is in flight. Returns the sequence of a report once
    /// all of it is applied. Cancel-safe.
    pub(super) async fn next(&mut self) -> Result<Option<u64>, Status> {
        let outcome = match self.pieces.front_mut() {
            None => std::future::pending().await,
            Some(Piece::End(sequence)) => Ok(Some(*sequence)),
            Some(Piece::Chunk(_, proposed)) => match proposed.await {
                Ok(ProposalOutcome::Retry) => {
                    self.propose_again();
                    return Ok(None);
                }
                outcome => outcome.map(|_| None),
            },
        };
        self.pieces.pop_front();
        outcome
    }

    /// Repeats the newest report of each object. A later piece may be in the log already, so an older report would undo it.
    fn propose_again(&mut self) {
        let (mut newest, mut seen, mut ends) = (Vec::new(), BTreeSet::new(), Vec::new());
        while let Some(piece) = self.pieces.pop_back() {
            match piece {
                Piece::Chunk(objects, _) => {
                    newest.extend(objects.into_iter().rev().filter(|object| seen.insert(object.uid())))
                }
                Piece::End(sequence) => ends.push(sequence),
            }
        }
        newest.reverse();
        newest.chunks(REPORTS_PER_ENTRY).for_each(|chunk| self.push_chunk(chunk.to_vec()));
        ends.into_iter().rev().for_each(|sequence| self.push_end(sequence));
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use rempart_proto::agent::v1::{Observed, VolumeObserved};
    use tokio::sync::oneshot;

    use super::*;

    fn volumes(generations: &[(u128, u64)]) -> Vec<ObjectReport> {
        let report = |&(uid, generation)| VolumeObserved {
            uid: uuid::Uuid::from_u128(uid).to_string(),
            generation,
            ..VolumeObserved::default()
        };
        let observed = Observed { volumes: generations.iter().map(report).collect(), ..Observed::default() };
        crate::fleet::wire::reports(observed).unwrap()
    }

    #[tokio::test]
    async fn reports_complete_in_order_and_a_retry_undoes_no_later_one() {
        let (log, proposals) = std::sync::mpsc::channel();
        let mut in_flight = InFlight::new(move |objects| {
            let (answer, outcome) = oneshot::channel();
            log.send((objects, answer)).unwrap();
            Box::pin(async { outcome.await.map_err(|_| Status::unavailable("lost")) })
        });
        in_flight.push_chunk(volumes(&[(1, 1), (2, 1)]));
        in_flight.push_end(1);
        in_flight.push_chunk(volumes(&[(1, 2)]));
        in_flight.push_end(2);
        let [first, second] = [(); 2].map(|()| proposals.try_recv().unwrap().1);
        second.send(ProposalOutcome::Applied).unwrap();
        assert!(in_flight.next().now_or_never().is_none(), "the first piece is not applied");
        first.send(ProposalOutcome::Retry).unwrap();
        assert_eq!(in_flight.next().await.unwrap(), None);
        assert!(in_flight.next().now_or_never().is_none(), "its repetition is not applied");

        let (repeated, answer) = proposals.try_recv().unwrap();
        assert_eq!(repeated, volumes(&[(2, 1), (1, 2)]));
        answer.send(ProposalOutcome::Applied).unwrap();
        for acknowledged in [None, Some(1), Some(2)] {
            assert_eq!(in_flight.next().await.unwrap(), acknowledged);
        }

        in_flight.push_chunk(volumes(&[(1, 3)]));
        drop(proposals.try_recv());
        assert!(in_flight.next().await.is_err());
        assert!(in_flight.is_empty() && in_flight.next().now_or_never().is_none());
    }
}
