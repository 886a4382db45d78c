//! Faults that a harness plants to see that its checks find them.
//!
//! Each breaks one rule of the write path, where the rule is kept. Without the feature `seeded-faults`, which only the
//! harness turns on, [`seeded!`](crate::seeded) is the constant `false` and a build contains neither a fault nor its
//! name.

/// Whether this fault is planted; `false` in a build without the feature `seeded-faults`.
#[cfg(not(feature = "seeded-faults"))]
#[macro_export]
macro_rules! seeded {
    ($fault:ident) => {
        false
    };
}

/// Whether this fault is planted.
#[cfg(feature = "seeded-faults")]
#[macro_export]
macro_rules! seeded {
    ($fault:ident) => {
        $crate::seeded_faults::is_planted($crate::seeded_faults::SeededFault::$fault)
    };
}

#[cfg(feature = "seeded-faults")]
pub use planted::{Planted, SeededFault, is_planted};

#[cfg(feature = "seeded-faults")]
mod planted {
    use std::{
        cell::Cell,
        marker::PhantomData,
        sync::atomic::{AtomicBool, Ordering},
    };

    /// One broken rule.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum SeededFault {
        /// Apply does not look at what became visible since the history check.
        NoTailCheck,
        /// The tail check does not see events that its entry's own time makes due.
        TailIgnoresDue,
        /// The frontier of a history check is one event ahead of its snapshot.
        FrontierLate,
        /// The entry does not say when an observed event expires.
        ExpiryNotCarried,
        /// The history check looks at the idempotency key after the observations.
        KeyAfterObservations,
        /// A conflict is answered from whatever state the leader has.
        ConflictWithoutBarrier,
        /// Repeats under one key do not wait for each other.
        RepeatsOverlap,
        /// Requests of one batch do not see each other.
        BatchBlind,
        /// The newest event of a window is not found in it.
        WindowForgetsNewest,
        /// Apply takes any event ids.
        IdsUnchecked,
        /// A new leader assigns ids that are taken.
        IdsBehind,
        /// The time of an entry takes effect after its requests.
        ClockAfterRequests,
        /// A lease is granted although another node holds it.
        LeaseGrantedTwice,
        /// A renewal takes any epoch and any holder.
        AnyEpochRenews,
        /// Apply accepts a duty's command without checking its lease.
        NoFence,
        /// A holder believes in its lease whatever time passes.
        HolderBelievesForever,
        /// A holder believes in its lease by the wall clock.
        BelievesWallTime,
        /// A leader stamps the time that its wall clock shows.
        StampsWallTime,
        /// The data of a deleted boundary is not removed.
        ErasesNothing,
        /// The catalog takes a change from whatever state.
        CatalogUnchecked,
        /// A position that a reader commits late replaces a later one.
        PositionsGoBack,
        /// A subscription goes on one event after where it should.
        CursorAhead,
        /// A subscription begins on whatever its node has.
        SubscribesWithoutBarrier,
        /// A subscription under a name goes on when the lease of the name is over.
        ServesWithoutLease,
        /// A relay goes on after its checkpoint, and NATS is not told which message it is.
        RelayFromCheckpoint,
        /// Lease time jumps with the clock when the leader changes.
        LeaseTimeJumps,
        /// The next leader lets lease time stand still until something else moves the clock.
        LeaseTimeSleeps,
        /// Reads show what happens within the next second.
        ShowsAhead,
        /// An event that has happened can still be cancelled.
        CancelsHappened,
        /// A cancellation is answered and not done.
        CancelsNothing,
        /// An event that is moved stays where it was, too.
        MovesCopy,
        /// Reads show what has expired.
        ShowsExpired,
        /// What expires within the next second is removed.
        SweepsAhead,
        /// An acknowledgement of an event above the floor is answered and not kept.
        SettledForgotten,
        /// An attempt that failed is not counted.
        AttemptsNotCounted,
        /// A settlement takes effect whatever attempt it is about.
        AnyAttemptCounts,
        /// A floor moves over events that wait for another delivery.
        FloorPassesUnsettled,
        /// Events of one value are with several consumers at a time, although their group is ordered by it.
        KeysOverlap,
        /// A new leader delivers the events that consumers of its predecessor may hold.
        NoDoubts,
        /// A new leader overlooks that a consumer may hold an event that has expired or was skipped.
        LossesUnnoticed,
        /// A leader goes on delivering after it has logged what its consumers hold.
        DeliversAfterHandover,
        /// A leader delivers without removing the record of a handover.
        HandoverKept,
        /// A leader extends a delivery without a read barrier.
        ExtendsUnconfirmed,
        /// A deposed leader delivers from its successor's state.
        DeliversLaterTerms,
        /// Events are removed although a consumer group has them parked, or is to have them again.
        RemovesParked,
        /// The tail check does not know what was removed since the history check.
        RemovalUnseen,
        /// A conditional event that was moved happens at the time that it had before.
        FiresEarly,
        /// A conditional event that happened is still to happen.
        FiresAgain,
        /// A conditional event is dropped because a leader says so, whatever the state says.
        DropsUnverified,
        /// A leader stamps by its own clock, whatever those of the others show.
        TrustsOwnClock,
        /// An entry counts as durable when it is written, before any sync.
        CountsUnsynced,
        /// A group is known by its epoch alone, whatever life of a boundary it belongs to.
        GroupsByEpochAlone,
        /// A sync of the database that failed counts as done.
        FailedSyncIgnored,
        /// A node that is no member any more is served like one.
        ServesRemovedNodes,
        /// Saves are taken however little space the disks have left.
        NoDiskReserve,
        /// An acknowledgement of a parked event is confirmed, and the event stays parked.
        LateAckConfirmed,
        /// One RPC needs nothing.
        RpcUnchecked,
        /// A grant holds in every boundary.
        RightsOfAnyBoundary,
        /// A stream goes on after its caller has lost the right to it.
        StreamsOutliveRights,
        /// Every backup has the hashes of passwords and tokens.
        BackupHasCredentials,
        /// The history check looks for later entries of a string, and not of the number that equals it.
        FirstListOnly,
        /// The history check takes any event at the observed position for a visible match.
        ObservedUnverified,
        /// The table of recent values answers for events that are older than the table.
        RecentValuesIgnoreStart,
        /// It answers for events that are older than the index on their field.
        RecentValuesIgnoreNewIndex,
        /// It answers although scheduled events came due.
        RecentValuesIgnoreDue,
        /// The leader applies the saves of an entry in another order than it logged them.
        ProposalDiffers,
        /// A read trusts a list of an index although it holds other values, too.
        AnyListIsExact,
        /// The standby of the event loop does not take over from a job that blocks.
        NoTakeover,
        /// The definitions of boundaries and indexes stay in memory after they have changed.
        StaleDefinitions,
        /// A commit index waits for the log's next request without a timeout.
        CommitNeverWritten,
        /// The notice of a commit waits for the next entry without a timeout.
        NoticeNeverSent,
        /// A follower that the leader refuses stands for election without asking the others.
        ElectsWithoutPreVote,
        /// A follower grants pre-votes although its leader accepts connections again.
        LeaseStaysCancelled,
        /// A read shares a round of the barrier that began before it.
        ReadJoinsRunningRound,
        /// A follower's request for a read index confirms the leader, whatever its vote.
        AnyVoteConfirms,
        /// A follower's request for a read index counts as a quorum.
        AskerIsQuorum,
        /// A failed member loses all its leases, also those that nothing fences.
        RevokesEveryLease,
        /// Retention removes events that a subscriber, a relay or a conditional event holds.
        TrimsPastHold,
        /// A reader skips removed events without an error.
        GapUntold,
        /// An `after` before the cut holds if no remaining event matches.
        AfterIgnoresCut,
        /// A scrub leaves the old segments of the log.
        ScrubKeepsSegment,
        /// A scrub does not apply to its copy what was committed meanwhile.
        ScrubSkipsReplay,
        /// A scrub in place stays in the directory that has the engine's old records.
        ScrubSkipsSwitch,
        /// Apply accepts a check from before a step of an erasure.
        ErasureUnseen,
        /// A second history check relies on the first although an erasure came between them.
        RecheckKeepsOld,
        /// A window keeps the values that an erasure has removed.
        WindowKept,
        /// A shared index row goes on naming an event that has lost its value.
        EntryHandedToErased,
        /// An erasure changes events first, so that its repeat misses contexts.
        EventsBeforeContexts,
        /// An erasure does not look for events that have moved or fired since its plan.
        OnePlanOnly,
        /// An empty node founds a cluster although a minority of the founders has not responded.
        MajorityFounds,
        /// An empty node takes its old id although the members founded the cluster with another directory.
        AnyDirectoryFounds,
        /// A node that has lost its volume votes beside its old id.
        RejoinAddsVoter,
        /// An empty node joins whichever cluster responds at a founder's address.
        RejoinsAnyCluster,
        /// A leader with a slow disk hands over although the other disks are as slow.
        AnySlowDiskHandsOver,
        /// A linearizable read shows whatever its node has.
        StaleRead,
        /// A read that must be as fresh as an earlier one compares only the event ids.
        FreshByIdAlone,
        /// The cursor over neighbouring events takes the next row for the proposed one.
        CursorTakesAnyRow,
        /// A subscription waits for a value of a field that apply does not report.
        AwaitsUnindexedValue,
        /// Decoded boundaries and planners stay in memory after their rows have changed.
        StalePlanners,
        /// Apply validates events too, with a parser that differs from that of the nodes.
        ApplyValidates,
        /// Apply takes an append that was validated against earlier schemas.
        AnySchemasCount,
        /// An append is refused for its schemas without a look at its idempotency key.
        SchemasBeforeKey,
        /// The archive gets entries that are not applied.
        ShipsUnapplied,
        /// A writer replaces the record of a rival.
        OverwritesRecord,
        /// A writer takes a rival's record for its own.
        CollisionIsSuccess,
        /// A writer deletes records that its manifest has not retired.
        DeletesUnretired,
        /// A member purges entries that the archive lacks.
        PurgesUnshipped,
        /// A restore skips a record that it cannot read.
        SkipsRecord,
        /// A preview leaves out the events that have not happened.
        PreviewSkipsScheduled,
        /// An erasure covers only the names of its request.
        ErasureIgnoresRenames,
        /// Conditions see only the names that they have.
        ConditionsIgnoreRenames,
        /// A decision commits although an event that it has read has expired.
        BasisIgnoresExpiry,
        /// A decision commits although retention has removed an event that it has read.
        BasisIgnoresCut,
        /// The token of a view stays valid after an erasure.
        BasisIgnoresErasure,
        /// The token of a view is valid in another boundary.
        BasisIgnoresIncarnation,
        /// The token of a view is valid in a restored cluster.
        BasisIgnoresCluster,
        /// An append loses its basis when the guard of a rename is added.
        GuardDropsBasis,
        /// The values of a consumer whose stream has ended go to other consumers at once.
        CutOffCountsAsLeft,
        /// The events of a consumer that has crashed are delivered together again, and all are parked.
        CrashBlamesAll,
        /// A relay names the id of the previous message in a cluster of NATS too.
        RelayChainsInCluster,
        /// A relay waits for the acknowledgements of a stream's leader that has failed.
        RelayAwaitsDeadLeader,
        /// A relay goes on showing a problem that is solved.
        RelayKeepsError,
        /// A node serves although it cannot read the records after its cluster's last one.
        ServesInDoubt,
        /// A promotion does not check that its standbys can start.
        PromotesUnchecked,
        /// A take-over does not compare the archive's erasures with its own.
        TakeOverIgnoresErasures,
        /// A transfer between members is given up although its bytes arrive.
        DeadlineEndsMovingTransfer,
        /// Status, probes and metrics do not know how long entries have waited.
        StatusIgnoresWaiting,
        /// A request that finds a boundary strict leaves the way open for an earlier attempt that restores the previous mode.
        StrictIsNotFenced,
        /// The removal of a dropped index goes on from its place in the database that a snapshot has replaced.
        CursorOutlivesDatabase,
        /// The next transfer of a snapshot does not wait for the jobs of an abandoned one.
        JobOutlivesTransfer,
        /// A scrub keeps index entries that no index owns.
        ScrubKeepsOrphans,
        /// A flush does not look for the objects of the latest state.
        FlushTrustsWriter,
        /// The base of a repair reuses the parts of earlier ones.
        RepairReusesParts,
        /// An erasure leaves the copies of an event in the indexes as they are.
        ErasureKeepsCopy,
        /// The copies of an event stay in the indexes when it is removed or moved.
        CopyOutlivesEvent,
        /// A remembered read counts for a condition with another query.
        ReadOfAnyQuery,
        /// A remembered read counts for a condition that has observed another position.
        ReadOfAnyPosition,
        /// A remembered read counts for another incarnation of its boundary.
        ReadOfAnyIncarnation,
        /// A remembered read forgets when its match expires.
        ReadForgetsExpiry,
        /// Remembered reads of different views count as one check at the newest of their frontiers.
        ReadsOfSeveralViews,
    }

    impl SeededFault {
        /// All of them, with the names that they are chosen by.
        pub const ALL: [(&'static str, Self); 140] = [
            ("no-tail-check", Self::NoTailCheck),
            ("tail-ignores-due", Self::TailIgnoresDue),
            ("frontier-late", Self::FrontierLate),
            ("expiry-not-carried", Self::ExpiryNotCarried),
            ("key-after-observations", Self::KeyAfterObservations),
            ("conflict-without-barrier", Self::ConflictWithoutBarrier),
            ("repeats-overlap", Self::RepeatsOverlap),
            ("batch-blind", Self::BatchBlind),
            ("window-forgets-newest", Self::WindowForgetsNewest),
            ("ids-unchecked", Self::IdsUnchecked),
            ("ids-behind", Self::IdsBehind),
            ("clock-after-requests", Self::ClockAfterRequests),
            ("lease-granted-twice", Self::LeaseGrantedTwice),
            ("any-epoch-renews", Self::AnyEpochRenews),
            ("no-fence", Self::NoFence),
            ("holder-believes-forever", Self::HolderBelievesForever),
            ("believes-wall-time", Self::BelievesWallTime),
            ("stamps-wall-time", Self::StampsWallTime),
            ("erases-nothing", Self::ErasesNothing),
            ("catalog-unchecked", Self::CatalogUnchecked),
            ("positions-go-back", Self::PositionsGoBack),
            ("cursor-ahead", Self::CursorAhead),
            ("subscribes-without-barrier", Self::SubscribesWithoutBarrier),
            ("serves-without-lease", Self::ServesWithoutLease),
            ("relay-from-checkpoint", Self::RelayFromCheckpoint),
            ("lease-time-jumps", Self::LeaseTimeJumps),
            ("lease-time-sleeps", Self::LeaseTimeSleeps),
            ("shows-ahead", Self::ShowsAhead),
            ("cancels-happened", Self::CancelsHappened),
            ("cancels-nothing", Self::CancelsNothing),
            ("moves-copy", Self::MovesCopy),
            ("shows-expired", Self::ShowsExpired),
            ("sweeps-ahead", Self::SweepsAhead),
            ("settled-forgotten", Self::SettledForgotten),
            ("attempts-not-counted", Self::AttemptsNotCounted),
            ("any-attempt-counts", Self::AnyAttemptCounts),
            ("floor-passes-unsettled", Self::FloorPassesUnsettled),
            ("keys-overlap", Self::KeysOverlap),
            ("no-doubts", Self::NoDoubts),
            ("losses-unnoticed", Self::LossesUnnoticed),
            ("delivers-after-handover", Self::DeliversAfterHandover),
            ("handover-kept", Self::HandoverKept),
            ("extends-unconfirmed", Self::ExtendsUnconfirmed),
            ("delivers-later-terms", Self::DeliversLaterTerms),
            ("removes-parked", Self::RemovesParked),
            ("removal-unseen", Self::RemovalUnseen),
            ("fires-early", Self::FiresEarly),
            ("fires-again", Self::FiresAgain),
            ("drops-unverified", Self::DropsUnverified),
            ("trusts-own-clock", Self::TrustsOwnClock),
            ("counts-unsynced", Self::CountsUnsynced),
            ("groups-by-epoch-alone", Self::GroupsByEpochAlone),
            ("failed-sync-ignored", Self::FailedSyncIgnored),
            ("serves-removed-nodes", Self::ServesRemovedNodes),
            ("no-disk-reserve", Self::NoDiskReserve),
            ("late-ack-confirmed", Self::LateAckConfirmed),
            ("rpc-unchecked", Self::RpcUnchecked),
            ("rights-of-any-boundary", Self::RightsOfAnyBoundary),
            ("streams-outlive-rights", Self::StreamsOutliveRights),
            ("backup-has-credentials", Self::BackupHasCredentials),
            ("first-list-only", Self::FirstListOnly),
            ("observed-unverified", Self::ObservedUnverified),
            ("recent-values-ignore-start", Self::RecentValuesIgnoreStart),
            ("recent-values-ignore-new-index", Self::RecentValuesIgnoreNewIndex),
            ("recent-values-ignore-due", Self::RecentValuesIgnoreDue),
            ("proposal-differs", Self::ProposalDiffers),
            ("any-list-is-exact", Self::AnyListIsExact),
            ("no-takeover", Self::NoTakeover),
            ("stale-definitions", Self::StaleDefinitions),
            ("commit-never-written", Self::CommitNeverWritten),
            ("notice-never-sent", Self::NoticeNeverSent),
            ("elects-without-pre-vote", Self::ElectsWithoutPreVote),
            ("lease-stays-cancelled", Self::LeaseStaysCancelled),
            ("read-joins-running-round", Self::ReadJoinsRunningRound),
            ("any-vote-confirms", Self::AnyVoteConfirms),
            ("asker-is-quorum", Self::AskerIsQuorum),
            ("revokes-every-lease", Self::RevokesEveryLease),
            ("trims-past-hold", Self::TrimsPastHold),
            ("gap-untold", Self::GapUntold),
            ("after-ignores-cut", Self::AfterIgnoresCut),
            ("scrub-keeps-segment", Self::ScrubKeepsSegment),
            ("scrub-skips-replay", Self::ScrubSkipsReplay),
            ("scrub-skips-switch", Self::ScrubSkipsSwitch),
            ("erasure-unseen", Self::ErasureUnseen),
            ("recheck-keeps-old", Self::RecheckKeepsOld),
            ("window-kept", Self::WindowKept),
            ("entry-handed-to-erased", Self::EntryHandedToErased),
            ("events-before-contexts", Self::EventsBeforeContexts),
            ("one-plan-only", Self::OnePlanOnly),
            ("majority-founds", Self::MajorityFounds),
            ("any-directory-founds", Self::AnyDirectoryFounds),
            ("rejoin-adds-voter", Self::RejoinAddsVoter),
            ("rejoins-any-cluster", Self::RejoinsAnyCluster),
            ("any-slow-disk-hands-over", Self::AnySlowDiskHandsOver),
            ("stale-read", Self::StaleRead),
            ("fresh-by-id-alone", Self::FreshByIdAlone),
            ("cursor-takes-any-row", Self::CursorTakesAnyRow),
            ("awaits-unindexed-value", Self::AwaitsUnindexedValue),
            ("stale-planners", Self::StalePlanners),
            ("apply-validates", Self::ApplyValidates),
            ("any-schemas-count", Self::AnySchemasCount),
            ("schemas-before-key", Self::SchemasBeforeKey),
            ("ships-unapplied", Self::ShipsUnapplied),
            ("overwrites-record", Self::OverwritesRecord),
            ("collision-is-success", Self::CollisionIsSuccess),
            ("deletes-unretired", Self::DeletesUnretired),
            ("purges-unshipped", Self::PurgesUnshipped),
            ("skips-record", Self::SkipsRecord),
            ("preview-skips-scheduled", Self::PreviewSkipsScheduled),
            ("erasure-ignores-renames", Self::ErasureIgnoresRenames),
            ("conditions-ignore-renames", Self::ConditionsIgnoreRenames),
            ("basis-ignores-expiry", Self::BasisIgnoresExpiry),
            ("basis-ignores-cut", Self::BasisIgnoresCut),
            ("basis-ignores-erasure", Self::BasisIgnoresErasure),
            ("basis-ignores-incarnation", Self::BasisIgnoresIncarnation),
            ("basis-ignores-cluster", Self::BasisIgnoresCluster),
            ("guard-drops-basis", Self::GuardDropsBasis),
            ("cut-off-counts-as-left", Self::CutOffCountsAsLeft),
            ("crash-blames-all", Self::CrashBlamesAll),
            ("relay-chains-in-cluster", Self::RelayChainsInCluster),
            ("relay-awaits-dead-leader", Self::RelayAwaitsDeadLeader),
            ("relay-keeps-error", Self::RelayKeepsError),
            ("serves-in-doubt", Self::ServesInDoubt),
            ("promotes-unchecked", Self::PromotesUnchecked),
            ("take-over-ignores-erasures", Self::TakeOverIgnoresErasures),
            ("deadline-ends-moving-transfer", Self::DeadlineEndsMovingTransfer),
            ("status-ignores-waiting", Self::StatusIgnoresWaiting),
            ("strict-is-not-fenced", Self::StrictIsNotFenced),
            ("cursor-outlives-database", Self::CursorOutlivesDatabase),
            ("job-outlives-transfer", Self::JobOutlivesTransfer),
            ("scrub-keeps-orphans", Self::ScrubKeepsOrphans),
            ("flush-trusts-writer", Self::FlushTrustsWriter),
            ("repair-reuses-parts", Self::RepairReusesParts),
            ("erasure-keeps-copy", Self::ErasureKeepsCopy),
            ("copy-outlives-event", Self::CopyOutlivesEvent),
            ("read-of-any-query", Self::ReadOfAnyQuery),
            ("read-of-any-position", Self::ReadOfAnyPosition),
            ("read-of-any-incarnation", Self::ReadOfAnyIncarnation),
            ("read-forgets-expiry", Self::ReadForgetsExpiry),
            ("reads-of-several-views", Self::ReadsOfSeveralViews),
        ];

        /// The fault of this name.
        pub fn named(name: &str) -> Option<Self> {
            Self::ALL.into_iter().find(|(known, _)| *known == name).map(|(_, fault)| fault)
        }

        /// Plants it until the guard is dropped.
        pub fn plant(self) -> Planted {
            PLANTED.with(|planted| planted[self as usize].set(true));
            Planted { fault: self, stays: PhantomData }
        }

        /// Plants it on all threads for good: in a server that is to be broken.
        pub fn plant_everywhere(self) {
            EVERYWHERE[self as usize].store(true, Ordering::Relaxed);
        }
    }

    static EVERYWHERE: [AtomicBool; SeededFault::ALL.len()] = [const { AtomicBool::new(false) }; _];

    thread_local! {
        /// Of one thread: a simulation runs on one, so that several may run side by side.
        static PLANTED: [Cell<bool>; SeededFault::ALL.len()] = const { [const { Cell::new(false) }; _] };
    }

    /// Keeps a fault planted on the thread that it was made on.
    #[derive(Debug)]
    pub struct Planted {
        fault: SeededFault,
        /// A pointer stays on its thread.
        stays: PhantomData<*const ()>,
    }

    impl Drop for Planted {
        fn drop(&mut self) {
            PLANTED.with(|planted| planted[self.fault as usize].set(false));
        }
    }

    /// Whether `fault` is planted on this thread, or on all.
    pub fn is_planted(fault: SeededFault) -> bool {
        PLANTED.with(|planted| planted[fault as usize].get())
            || EVERYWHERE[fault as usize].load(Ordering::Relaxed)
    }
}
