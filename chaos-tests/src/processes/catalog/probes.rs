//! Saves through each node while a boundary is created or deleted, and checks the answers.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_client::{ApiError, Client, Discovery, Error, EventToSave, LimitKind, Options, SaveRequest};
use tokio::{sync::watch, task::JoinHandle, time::Instant};

/// How long one save may take. A boundary that cannot be used yet is tried again within this time, and the last answer
/// is the one that counts.
const PATIENCE: Duration = Duration::from_millis(150);

/// Between two saves through a node.
const PAUSE: Duration = Duration::from_millis(15);

/// What a save was answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// It was written.
    Saved,
    /// It may have been written.
    Unknown,
    /// The node, or the cluster, could not be reached in time.
    Unavailable,
    /// The boundary is being provisioned, or the node does not have it yet.
    NotYet,
    /// There is no such boundary.
    NoBoundary,
    /// It is being deleted.
    Inactive,
    /// Nothing of this: never right.
    Other(String),
}

/// One save.
#[derive(Clone, Debug)]
pub(super) struct Save {
    pub(super) node: u64,
    pub(super) began: Instant,
    pub(super) ended: Instant,
    pub(super) answer: Answer,
}

/// What happens to the boundary meanwhile, and when.
#[derive(Clone, Copy, Debug)]
pub(super) enum Happening {
    /// It is created.
    Creation {
        /// The creation was acknowledged.
        acknowledged: Instant,
        /// It was seen to be active.
        active: Instant,
    },
    /// It is deleted.
    Deletion {
        /// The deletion was asked for.
        began: Instant,
        /// It was acknowledged.
        acknowledged: Instant,
    },
}

/// One closed loop of saves per node. They stop when this is dropped.
pub(super) struct Probes {
    saves: Arc<Mutex<Vec<Save>>>,
    stop: watch::Sender<bool>,
    loops: Vec<JoinHandle<()>>,
}

impl Probes {
    pub(super) fn start(nodes: &[(u64, String)], boundary: &str) -> Result<Self, Error> {
        let (saves, stop) = (Arc::<Mutex<Vec<Save>>>::default(), watch::Sender::new(false));
        let mut loops = Vec::new();
        for (node, address) in nodes {
            let options = Options {
                discovery: Discovery::GivenOnly,
                connect_timeout: PATIENCE,
                ..Options::new([address.clone()])
            };
            let client = Client::connect_lazy(options)?;
            let (saves, stopped) = (Arc::clone(&saves), stop.subscribe());
            loops.push(tokio::spawn(save_again_and_again(
                *node,
                client,
                boundary.to_owned(),
                saves,
                stopped,
            )));
        }
        Ok(Self { saves, stop, loops })
    }

    /// Waits for the saves under way, and gives all.
    pub(super) async fn finish(mut self) -> Vec<Save> {
        self.stop.send_replace(true);
        for saving in self.loops.drain(..) {
            saving.await.expect("a probe does not panic and is never aborted");
        }
        std::mem::take(&mut self.saves.lock())
    }
}

impl Drop for Probes {
    fn drop(&mut self) {
        self.loops.iter().for_each(JoinHandle::abort);
    }
}

async fn save_again_and_again(
    node: u64,
    client: Client,
    boundary: String,
    saves: Arc<Mutex<Vec<Save>>>,
    stopped: watch::Receiver<bool>,
) {
    while !*stopped.borrow() {
        let event = EventToSave::new("Probed", format!("{{\"node\":{node}}}"));
        let began = Instant::now();
        let saved = client.save(SaveRequest::new(&boundary).event(event).timeout(PATIENCE)).await;
        let answer = match saved {
            Ok(_) => Answer::Saved,
            Err(error) => answer_of(error),
        };
        saves.lock().push(Save { node, began, ended: Instant::now(), answer });
        tokio::time::sleep(PAUSE).await;
    }
}

fn answer_of(error: Error) -> Answer {
    match error {
        Error::OutcomeUnknown { .. } => Answer::Unknown,
        Error::Unavailable { last: None } => Answer::Unavailable,
        Error::Unavailable { last: Some(error) } | Error::Api(error) => answer_of_node(error),
        error => Answer::Other(error.to_string()),
    }
}

fn answer_of_node(error: ApiError) -> Answer {
    match error {
        ApiError::BoundaryProvisioning { .. } | ApiError::BoundaryNotInstalled { .. } => Answer::NotYet,
        ApiError::BoundaryUnknown { .. } => Answer::NoBoundary,
        ApiError::BoundaryInactive { .. } => Answer::Inactive,
        ApiError::OutcomeUnknown { .. } => Answer::Unknown,
        ApiError::NotLeader { .. }
        | ApiError::NoQuorum
        | ApiError::Stopping
        | ApiError::Recovering
        | ApiError::DeadlineExceeded
        | ApiError::NotCaughtUp { .. }
        | ApiError::LimitExceeded { kind: LimitKind::Queue, .. }
        | ApiError::Transport { .. } => Answer::Unavailable,
        error => Answer::Other(format!("{error:?}")),
    }
}

/// What a save was told that it must not be told, considering when it was sent and when it was answered.
pub(super) fn violations(saves: &[Save], happening: Happening) -> Vec<String> {
    let wrong = saves.iter().filter_map(|save| {
        let why = wrong_answer(save, happening)?;
        Some(format!("a save through node {} {why}", save.node))
    });
    wrong.collect()
}

fn wrong_answer(save: &Save, happening: Happening) -> Option<String> {
    let wrong = match (&save.answer, happening) {
        (Answer::Other(answer), _) => return Some(format!("was answered {answer}")),
        (Answer::Unavailable | Answer::Unknown, _) => None,
        (Answer::Saved, Happening::Creation { .. }) => None,
        (Answer::NoBoundary, Happening::Creation { acknowledged, .. }) => {
            (save.began > acknowledged).then_some("found no boundary, though its creation was acknowledged")
        }
        (Answer::NotYet, Happening::Creation { active, .. }) => {
            (save.began > active).then_some("had to wait for a boundary that was seen to be active")
        }
        (Answer::Inactive, Happening::Creation { .. }) => Some("found a deletion that no client asked for"),
        (Answer::Saved, Happening::Deletion { acknowledged, .. }) => {
            (save.began > acknowledged).then_some("succeeded, though the deletion was acknowledged")
        }
        (Answer::NoBoundary | Answer::Inactive, Happening::Deletion { began, .. }) => {
            (save.ended < began).then_some("found the boundary gone before its deletion was requested")
        }
        (Answer::NotYet, Happening::Deletion { .. }) => Some("had to wait for a boundary that was active"),
    };
    wrong.map(ToOwned::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(start: Instant, milliseconds: u64) -> Instant {
        start + Duration::from_millis(milliseconds)
    }

    #[track_caller]
    fn check(answer: Answer, times: (u64, u64), happening: fn(Instant) -> Happening, expected: usize) {
        let start = Instant::now();
        let save = Save { node: 1, began: at(start, times.0), ended: at(start, times.1), answer };
        assert_eq!(violations(&[save], happening(start)).len(), expected);
    }

    fn creation(start: Instant) -> Happening {
        Happening::Creation { acknowledged: at(start, 10), active: at(start, 20) }
    }

    fn deletion(start: Instant) -> Happening {
        Happening::Deletion { began: at(start, 10), acknowledged: at(start, 20) }
    }

    #[test]
    fn a_boundary_is_unknown_only_before_its_creation_was_acknowledged() {
        check(Answer::NoBoundary, (9, 15), creation, 0);
        check(Answer::NoBoundary, (11, 15), creation, 1);
    }

    #[test]
    fn a_boundary_is_provisioned_only_before_it_was_seen_to_be_active() {
        check(Answer::NotYet, (19, 25), creation, 0);
        check(Answer::NotYet, (21, 25), creation, 1);
        check(Answer::NotYet, (1, 2), deletion, 1);
    }

    #[test]
    fn nothing_is_saved_after_an_acknowledged_deletion() {
        check(Answer::Saved, (19, 25), deletion, 0);
        check(Answer::Saved, (21, 25), deletion, 1);
        check(Answer::Inactive, (1, 9), deletion, 1);
        check(Answer::Inactive, (1, 11), deletion, 0);
    }

    #[test]
    fn any_other_answer_is_wrong() {
        check(answer_of(Error::Api(ApiError::LeaseLost)), (1, 2), creation, 1);
        check(answer_of(Error::Unavailable { last: Some(ApiError::NoQuorum) }), (1, 2), creation, 0);
    }
}
