//! Proposes the positions that subscribers commit, one command at a time. Those that arrive meanwhile share the next
//! command.

use std::{collections::BTreeMap, sync::Arc};

use tidemark_proto::ApiError;
use tidemark_raft::environment::Executor;
use tidemark_state_machine::{
    PositionOutcome, PositionRejection,
    command::{CommitPositions, PositionCommit},
    positions::PositionReader,
};
use tidemark_storage::{BoundaryHash, EventId, Position};
use tokio::{
    sync::{mpsc, oneshot},
    time::Instant,
};

use crate::write_path::{Router, UnstampedCommand, WriteAnswer, WriteRequest};

/// Positions of one command.
const COMMITS_AT_ONCE: usize = 1_000;

/// Callers that wait for the command that is under way; further senders wait for room.
const WAITING: usize = 4_096;

/// The outcome for one position: what is stored now, or why nothing is.
type Stored = Result<Position, PositionRejection>;

struct Waiting {
    commit: PositionCommit,
    deadline: Instant,
    reply: oneshot::Sender<Result<Stored, ApiError>>,
}

/// Proposes positions.
pub(super) struct Committer {
    inbox: mpsc::Sender<Waiting>,
}

impl Committer {
    pub(super) fn start(router: Arc<Router>, executor: &dyn Executor) -> Self {
        let (inbox, waiting) = mpsc::channel(WAITING);
        executor.spawn(Box::pin(run(router, waiting)));
        Self { inbox }
    }

    /// Stores a position.
    pub(super) async fn commit(&self, commit: PositionCommit, deadline: Instant) -> Result<Stored, ApiError> {
        let (reply, answer) = oneshot::channel();
        let waiting = Waiting { commit, deadline, reply };
        let submitted = async {
            self.inbox.send(waiting).await.map_err(|_| ApiError::Stopping)?;
            answer.await.unwrap_or(Err(ApiError::Stopping))
        };
        // A position may be stored after this, which does no harm.
        tokio::time::timeout_at(deadline, submitted).await.unwrap_or(Err(ApiError::DeadlineExceeded))
    }
}

async fn run(router: Arc<Router>, mut inbox: mpsc::Receiver<Waiting>) {
    let mut waiting = Vec::new();
    while !waiting.is_empty() || inbox.recv_many(&mut waiting, COMMITS_AT_ONCE).await > 0 {
        waiting.retain(|waiting| !waiting.reply.is_closed());
        let Some(deadline) = waiting.iter().map(|waiting| waiting.deadline).max() else { continue };
        let commits = merged(&waiting);
        let command = CommitPositions { time_ms: 0, archive: None, commits: commits.clone() };
        let answer = match router
            .submit(WriteRequest::Single(UnstampedCommand::CommitPositions(command)), deadline)
            .await
        {
            Ok(WriteAnswer::CommitPositions(outcomes)) if outcomes.len() == commits.len() => Ok(outcomes),
            Ok(WriteAnswer::Refused(error)) | Err(error) => Err(error),
            Ok(_) => Err(ApiError::Internal { what: "match a response to positions".to_owned() }),
        };
        let all = std::mem::take(&mut waiting);
        match answer {
            Ok(outcomes) => waiting = reply(all, &commits, &outcomes),
            Err(error) => all.into_iter().for_each(|waiting| {
                let _ = waiting.reply.send(Err(error.clone()));
            }),
        }
    }
}

type ReaderKey = (BoundaryHash, EventId, PositionReader);

fn reader_key(commit: &PositionCommit) -> ReaderKey {
    (commit.boundary, commit.incarnation, commit.reader.clone())
}

/// The furthest position of each reader.
fn merged(waiting: &[Waiting]) -> Vec<PositionCommit> {
    let mut furthest = BTreeMap::<ReaderKey, &PositionCommit>::new();
    for Waiting { commit, .. } in waiting {
        let known = furthest.entry(reader_key(commit)).or_insert(commit);
        if commit.position > known.position {
            *known = commit;
        }
    }
    furthest.into_values().cloned().collect()
}

/// Answers each caller with the outcome of its reader's furthest position. Returns the callers that need a proposal of
/// their own, because the furthest position went too far and theirs did not.
fn reply(all: Vec<Waiting>, commits: &[PositionCommit], outcomes: &[PositionOutcome]) -> Vec<Waiting> {
    let outcomes: BTreeMap<ReaderKey, &PositionOutcome> =
        commits.iter().map(reader_key).zip(outcomes).collect();
    let mut again = Vec::new();
    for waiting in all {
        let stored = match outcomes.get(&reader_key(&waiting.commit)) {
            Some(PositionOutcome::Committed(stored)) => Ok(Ok(*stored)),
            Some(PositionOutcome::Rejected(PositionRejection::Beyond { frontier }))
                if waiting.commit.position <= *frontier =>
            {
                again.push(waiting);
                continue;
            }
            Some(PositionOutcome::Rejected(rejection)) => Ok(Err(*rejection)),
            None => Err(ApiError::Internal { what: "match a response to positions".to_owned() }),
        };
        let _ = waiting.reply.send(stored);
    }
    again
}

#[cfg(test)]
mod tests {
    use super::*;

    fn waiting(name: &str, prepare_position: i64) -> (Waiting, oneshot::Receiver<Result<Stored, ApiError>>) {
        let (reply, answer) = oneshot::channel();
        let commit = PositionCommit {
            boundary: BoundaryHash(1),
            incarnation: EventId::ZERO,
            reader: PositionReader::Subscriber(name.to_owned()),
            position: Position { commit_position: 1, prepare_position },
            fence: None,
            action: Default::default(),
            health: Default::default(),
        };
        (Waiting { commit, deadline: Instant::now(), reply }, answer)
    }

    #[tokio::test]
    async fn the_furthest_position_of_a_reader_goes_and_all_who_wait_are_answered() {
        let (all, answers): (Vec<_>, Vec<_>) =
            [waiting("a", 5), waiting("b", 7), waiting("a", 9), waiting("a", 3)].into_iter().unzip();
        let commits = merged(&all);
        let places: Vec<_> = commits.iter().map(|commit| commit.position.prepare_position).collect();
        assert_eq!(places, [9, 7]);
        let stored = Position { commit_position: 1, prepare_position: 9 };
        let outcomes =
            [PositionOutcome::Committed(stored), PositionOutcome::Rejected(PositionRejection::BoundaryGone)];
        assert!(reply(all, &commits, &outcomes).is_empty());
        let mut found = Vec::new();
        for answer in answers {
            found.push(answer.await.expect("it is answered"));
        }
        let gone = Ok(Err(PositionRejection::BoundaryGone));
        assert_eq!(found, [Ok(Ok(stored)), gone, Ok(Ok(stored)), Ok(Ok(stored))]);
    }

    #[tokio::test]
    async fn a_position_that_is_too_far_does_not_refuse_those_that_are_not() {
        let (all, answers): (Vec<_>, Vec<_>) = [waiting("a", 5), waiting("a", 90)].into_iter().unzip();
        let commits = merged(&all);
        let frontier = Position { commit_position: 1, prepare_position: 10 };
        let outcomes = [PositionOutcome::Rejected(PositionRejection::Beyond { frontier })];
        let again = reply(all, &commits, &outcomes);
        let places: Vec<_> = merged(&again).iter().map(|commit| commit.position.prepare_position).collect();
        assert_eq!(places, [5]);
        let [_, mut far] = <[_; 2]>::try_from(answers).expect("two were asked for");
        assert_eq!(far.try_recv(), Ok(Ok(Err(PositionRejection::Beyond { frontier }))));
    }
}
