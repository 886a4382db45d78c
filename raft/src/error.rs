//! Errors of starting a Raft group, proposing, reading and changing members.

use std::{path::PathBuf, sync::Arc};

use crate::{log, types::NodeId};

/// Why a group could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The segment log could not be opened.
    #[error("cannot open the log in {}: {source}", dir.display())]
    Log {
        /// The log's directory.
        dir: PathBuf,
        /// What happened.
        source: log::Error,
    },
    /// The log of a stopped node could not be read or written.
    #[error("cannot use the log in {}: {source}", dir.display())]
    LogAccess {
        /// The log's directory.
        dir: PathBuf,
        /// What happened.
        source: Arc<log::Error>,
    },
    /// There is nothing in the directory that a cluster could begin with.
    #[error("{} holds no data of a cluster: check `data_dir`", dir.display())]
    NothingHeld {
        /// The data directory.
        dir: PathBuf,
    },
    /// `force_new` was interrupted in this directory.
    #[error("{} is half way to a cluster of its own: run `tidemark cluster force-new` again to finish", dir.display())]
    HalfForced {
        /// The data directory.
        dir: PathBuf,
    },
    /// The key-value database could not be opened.
    #[error("cannot open the database in {}: {source}", dir.display())]
    Database {
        /// The databases' directory.
        dir: PathBuf,
        /// What happened.
        source: tidemark_storage::error::Error,
    },
    /// A small file of the data directory could not be read or written.
    #[error("{action} {}: {source}", path.display())]
    File {
        /// What was being done.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// What happened.
        source: std::io::Error,
    },
    /// A small file of the data directory is invalid.
    #[error("{} is damaged: {why}; restore it from a backup or replace this member", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// A restore into the data directory was interrupted.
    #[error("the restore into {} was not finished: empty the directory and restore again", dir.display())]
    RestoreUnfinished {
        /// The data directory.
        dir: PathBuf,
    },
    /// The data directory belongs to another member or cluster.
    #[error(
        "{} belongs to {found}, but the configuration says {wanted}: point `data_dir` to the right directory or \
         correct `node_id`, `id_token` and `initial_members`; if addresses have changed, restore `initial_members` and \
         put the new ones into `moved_members`",
        dir.display()
    )]
    ForeignDirectory {
        /// The data directory.
        dir: PathBuf,
        /// What the directory says.
        found: String,
        /// What the configuration says.
        wanted: String,
    },
    /// A leader has found that the member lacks entries that it had acknowledged.
    #[error(
        "node {node_id} has lost entries that it had acknowledged: {} was probably set back to an earlier copy, and may have \
         forgotten a vote too. Replace this member: empty the directory and start the node with --rejoin, or with --join \
         instead of --node-id and --initial-members, followed by `tidemark cluster replace {node_id} NEW_ID`",
        dir.display()
    )]
    Reverted {
        /// The data directory.
        dir: PathBuf,
        /// The member.
        node_id: u64,
    },
    /// The state was applied further than the log reaches.
    #[error(
        "the database in {} has applied entry {applied}, but the log ends at {last}: entries that had been \
         acknowledged are missing; replace this member",
        dir.display()
    )]
    LogBehindDatabase {
        /// The data directory.
        dir: PathBuf,
        /// The applied index.
        applied: u64,
        /// The last index of the log.
        last: u64,
    },
    /// The state machine could not read its state.
    #[error("cannot read the state of the database in {}: {source}", dir.display())]
    State {
        /// The databases' directory.
        dir: PathBuf,
        /// What happened.
        source: tidemark_state_machine::Fault,
    },
    /// A setting is out of its range.
    #[error("invalid Raft configuration: {0}")]
    Configuration(String),
    /// openraft stopped while it started.
    #[error("start consensus: {0}")]
    Consensus(String),
    /// The data directory is that of a standby.
    #[error("{} belongs to a standby: start the node with --standby; `tidemark archive promote` makes it a member", dir.display())]
    Standby {
        /// The data directory.
        dir: PathBuf,
    },
    /// The archive cannot be used.
    #[error(transparent)]
    Archive(Box<crate::archive::Error>),
}

impl StartError {
    /// Whether the disk failed a read, a write or a sync. Wrong permissions, settings and contents are no such failure.
    pub fn is_disk_failure(&self) -> bool {
        // RocksDB and openraft pass on only the text of the operating system's error.
        const SIGNS: [&str; 4] = ["input/output error", "i/o error", "no space left", "quota exceeded"];
        let text = self.to_string().to_lowercase();
        SIGNS.iter().any(|sign| text.contains(sign))
    }
}

/// Why a command was not proposed, or why its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command did not enter the log: this node does not lead in the term of the proposal, or cannot know
    /// that it still does. It may be proposed again.
    #[error("not proposed: this node does not lead")]
    NotProposed {
        /// Who leads, if known.
        leader: Option<NodeId>,
    },
    /// The command entered the log but no outcome arrived: it may be applied, now or later, or never.
    #[error(
        "the outcome is unknown: leadership changed or the node stopped while the command was in the log"
    )]
    Unknown,
}

/// Why a linearizable read could not begin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BarrierError {
    /// No leader is known, or the leader changes.
    #[error("no leader is known")]
    NoLeader,
    /// The leader could not confirm with a quorum that it still leads.
    #[error("no quorum confirmed the leader in time")]
    NoQuorum,
    /// The leader could not be reached.
    #[error("cannot ask the leader for a read index: {0}")]
    LeaderUnreachable(String),
    /// The read index was not applied here before the deadline.
    #[error("entry {wanted} was not applied here in time; applied: {applied}")]
    NotApplied {
        /// The read index.
        wanted: u64,
        /// What is applied.
        applied: u64,
    },
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopped,
}

impl BarrierError {
    /// Whether another round may succeed.
    pub fn retryable(&self) -> bool {
        match self {
            Self::NoLeader | Self::NoQuorum | Self::LeaderUnreachable(_) => true,
            Self::NotApplied { .. } | Self::Stopped => false,
        }
    }
}

/// Why the members were not changed, or not all the way.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// This node does not lead. What has been done of the change stays; the new leader can go on with it.
    #[error("this node does not lead")]
    NotLeader {
        /// Who leads, if known.
        leader: Option<NodeId>,
    },
    /// No member has this id.
    #[error("node {0} is not a member: `tidemark cluster status` lists them")]
    UnknownMember(NodeId),
    /// The id belongs to another data directory.
    #[error("node {0} is a member with another data directory")]
    IdTaken(NodeId),
    /// The member is the only voter.
    #[error("node {0} is the only voter: add another one first")]
    LastVoter(NodeId),
    /// The voters that would be left could not elect a leader.
    #[error(
        "of the {voters} voters that would be left {answering} respond, which is not a majority: nothing could be written \
         any more; bring one back, or add one, first"
    )]
    NoMajority {
        /// Voters that answer.
        answering: usize,
        /// All voters that would be left.
        voters: usize,
    },
    /// The leader cannot remove itself.
    #[error("node {0} leads: hand leadership over first")]
    Leads(NodeId),
    /// The member has not caught up.
    #[error("node {node_id} lacks {entries} entries of the log: wait until it has caught up")]
    Behind {
        /// The member.
        node_id: NodeId,
        /// What it lacks.
        entries: u64,
    },
    /// The member has the log, and not yet applied it.
    #[error("node {node_id} has yet to apply {entries} entries of the log: wait until it has caught up")]
    Unapplied {
        /// The member.
        node_id: NodeId,
        /// What it has to apply.
        entries: u64,
    },
    /// The member does not answer the leader, or is to lead and has an unhealthy disk.
    #[error("node {0} does not respond: check that it runs and can be reached")]
    Silent(NodeId),
    /// The member has no vote.
    #[error("node {0} does not vote, so it cannot lead: promote it first")]
    NotVoter(NodeId),
    /// Leadership did not move in time. It may still; otherwise the voters elect a leader themselves.
    #[error("node {0} has not taken leadership over yet")]
    NotTakenOver(NodeId),
    /// The change is partly or fully in the log, but no quorum has confirmed it. It is safe to repeat.
    #[error("the outcome is unknown: no quorum confirmed the change in time")]
    Unknown,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopped,
    /// The member that is said to have moved still runs where it was.
    #[error(
        "node {0} still responds at its old address: stop it there, or correct `node_id` and `moved_members`"
    )]
    NotMoved(NodeId),
    /// The member has yet to build its indexes.
    #[error("node {0} builds its indexes: wait until `tidemark cluster status` no longer says so")]
    LacksIndexes(NodeId),
}

impl ChangeError {
    /// Whether it may be over in a moment, because a member has yet to answer.
    pub(crate) fn may_pass(&self) -> bool {
        match self {
            Self::NoMajority { .. }
            | Self::Behind { .. }
            | Self::Unapplied { .. }
            | Self::Silent(_)
            | Self::LacksIndexes(_)
            | Self::NotMoved(_) => true,
            Self::NotLeader { .. }
            | Self::UnknownMember(_)
            | Self::IdTaken(_)
            | Self::LastVoter(_)
            | Self::Leads(_)
            | Self::NotVoter(_)
            | Self::NotTakenOver(_)
            | Self::Unknown
            | Self::Stopped => false,
        }
    }
}
