//! Leases against a naive model, across failovers, restarts and snapshots, and what they keep out.

use std::collections::BTreeMap;

use proptest::prelude::*;
use tidemark_state_machine::{
    AcquireLeaseOutcome, AppendOutcome, AppendRejection, Command, Fence, Holder, Lease, LeaseName,
    LeaseRejection, Outcome,
    boundary::BoundaryDefinition,
    command::{
        AcquireLease, AppendBatch, AppendRequest, Due, EventToAppend, ReleaseLease, RenewLeases, Tick,
    },
    lease,
};
use tidemark_storage::{BoundaryHash, EventId};

use crate::fixture::{Replica, stored};

const NAMES: [&str; 3] = ["janitor", "provisioning", "relay"];
/// The last one is the first node, started anew.
const HOLDERS: u64 = 4;

fn id(number: u64) -> EventId {
    EventId::new(number).expect("in range")
}

fn holder(number: u64) -> Holder {
    Holder { node_id: number % (HOLDERS - 1), instance: [number as u8; 16] }
}

#[derive(Clone, Debug)]
pub enum Step {
    /// The next leader, whose clock is ahead by this much.
    Failover {
        ahead_ms: u64,
    },
    Wait {
        ms: u64,
    },
    Acquire {
        name: usize,
        holder: u64,
        duration_ms: u64,
    },
    /// Everything that the holder believes to have, and something that it does not.
    Renew {
        holder: u64,
    },
    Release {
        name: usize,
        holder: u64,
    },
    /// A save under the last epoch that the holder was granted.
    Save {
        name: usize,
        holder: u64,
    },
    /// The replica forgets what it remembers.
    Restart,
    /// Another replica goes on from a snapshot.
    Snapshot,
}

/// A history that the model goes through step by step.
pub fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec(step(), 1..80)
}

fn step() -> impl Strategy<Value = Step> {
    let name = 0..NAMES.len();
    prop_oneof![
        1 => (0..5_000u64).prop_map(|ahead_ms| Step::Failover { ahead_ms }),
        3 => (0..400u64).prop_map(|ms| Step::Wait { ms }),
        4 => (name.clone(), 0..HOLDERS, 90..600u64)
            .prop_map(|(name, holder, duration_ms)| Step::Acquire { name, holder, duration_ms }),
        4 => (0..HOLDERS).prop_map(|holder| Step::Renew { holder }),
        1 => (name.clone(), 0..HOLDERS).prop_map(|(name, holder)| Step::Release { name, holder }),
        4 => (name, 0..HOLDERS).prop_map(|(name, holder)| Step::Save { name, holder }),
        1 => Just(Step::Restart),
        1 => Just(Step::Snapshot),
    ]
}

/// A lease as the model sees it: expiry counts only time in which there was a leader.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Known {
    holder: Holder,
    epoch: u64,
    duration_ms: u64,
    left_ms: u64,
}

pub struct Run {
    replica: Replica,
    term: u64,
    clock_ms: u64,
    next_id: u64,
    /// How far the next stamp is ahead of the clock.
    ahead_ms: u64,
    /// The leadership that stamped last.
    stamped_term: u64,
    model: BTreeMap<usize, Known>,
    /// The last epoch that a holder was granted.
    granted: BTreeMap<(usize, u64), u64>,
}

impl Run {
    pub fn new() -> Self {
        let mut run = Self {
            replica: Replica::new(),
            term: 1,
            clock_ms: 1_000,
            next_id: 2,
            ahead_ms: 0,
            stamped_term: 1,
            model: BTreeMap::new(),
            granted: BTreeMap::new(),
        };
        let definition = BoundaryDefinition { name: "orders".into(), ..BoundaryDefinition::default() };
        run.replica.install(1_000, id(1), definition);
        run
    }

    /// The stamp of the next entry; what time has passed for leases takes effect in the model.
    fn stamp(&mut self) -> u64 {
        // The first stamp of a leadership counts as no time at all.
        let passed = if self.stamped_term == self.term { self.ahead_ms } else { 0 };
        self.clock_ms += self.ahead_ms;
        (self.ahead_ms, self.stamped_term) = (0, self.term);
        for known in self.model.values_mut() {
            known.left_ms = known.left_ms.saturating_sub(passed);
        }
        self.model.retain(|_, known| known.left_ms > 0);
        self.clock_ms
    }

    fn take_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id - 1
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        self.replica.term = self.term;
        self.replica.apply(command)
    }

    fn fence(&self, name: usize, holder: u64) -> Fence {
        let epoch = self.granted.get(&(name, holder)).copied().unwrap_or(1);
        Fence { lease: LeaseName::duty(NAMES[name]), epoch: id(epoch) }
    }

    fn is_held(&self, name: usize, number: u64) -> bool {
        let epoch = self.granted.get(&(name, number));
        self.model
            .get(&name)
            .is_some_and(|known| known.holder == holder(number) && Some(&known.epoch) == epoch)
    }

    pub fn step(&mut self, step: &Step) {
        match *step {
            Step::Failover { ahead_ms } => {
                self.term += 1;
                self.ahead_ms += ahead_ms;
            }
            Step::Wait { ms } => self.ahead_ms += ms,
            Step::Acquire { name, holder, duration_ms } => self.acquire(name, holder, duration_ms),
            Step::Renew { holder } => self.renew(holder),
            Step::Release { name, holder } => self.release(name, holder),
            Step::Save { name, holder } => self.save(name, holder),
            Step::Restart => self.replica.forget(),
            Step::Snapshot => self.replica = self.replica.installed_elsewhere(),
        }
        self.compare();
    }

    fn acquire(&mut self, name: usize, number: u64, duration_ms: u64) {
        let time_ms = self.stamp();
        let epoch = self.take_id();
        let outcome = self.apply(&Command::AcquireLease(AcquireLease {
            time_ms,
            event_id: id(epoch),
            lease: LeaseName::duty(NAMES[name]),
            holder: holder(number),
            duration_ms,
        }));
        let Outcome::AcquireLease(outcome) = outcome else { panic!("{outcome:?}") };
        if duration_ms < lease::DURATION_MS_MIN {
            assert_eq!(outcome, AcquireLeaseOutcome::Rejected(LeaseRejection::Duration));
            return;
        }
        match (self.model.get(&name).copied(), outcome) {
            (Some(known), AcquireLeaseOutcome::Held { lease, remaining_ms }) => {
                assert_ne!(known.holder.node_id, holder(number).node_id);
                assert_eq!((lease.holder, lease.epoch), (known.holder, id(known.epoch)));
                assert_eq!(remaining_ms, known.left_ms);
            }
            (known, AcquireLeaseOutcome::Granted(lease)) => {
                // What a node was before it started anew holds nothing any more.
                let is_of_node = |known: Known| known.holder.node_id == holder(number).node_id;
                assert!(known.is_none_or(is_of_node), "{known:?}");
                assert_eq!((lease.holder, lease.epoch), (holder(number), id(epoch)));
                let known = Known { holder: holder(number), epoch, duration_ms, left_ms: duration_ms };
                self.model.insert(name, known);
                self.granted.insert((name, number), epoch);
            }
            (known, outcome) => panic!("{outcome:?} with {known:?}"),
        }
    }

    fn renew(&mut self, number: u64) {
        let time_ms = self.stamp();
        let leases = (0..NAMES.len()).map(|name| self.fence(name, number)).collect();
        let outcome =
            self.apply(&Command::RenewLeases(RenewLeases { time_ms, holder: holder(number), leases }));
        let expected: Vec<bool> = (0..NAMES.len()).map(|name| self.is_held(name, number)).collect();
        assert_eq!(outcome, Outcome::RenewLeases(expected.clone()));
        for (name, _) in expected.iter().enumerate().filter(|(_, renewed)| **renewed) {
            let known = self.model.get_mut(&name).expect("it is held");
            known.left_ms = known.left_ms.max(known.duration_ms);
        }
    }

    fn release(&mut self, name: usize, number: u64) {
        let time_ms = self.stamp();
        let lease = self.fence(name, number);
        let outcome =
            self.apply(&Command::ReleaseLease(ReleaseLease { time_ms, holder: holder(number), lease }));
        let held = self.is_held(name, number);
        assert_eq!(outcome, Outcome::ReleaseLease(held));
        if held {
            self.model.remove(&name);
        }
    }

    fn save(&mut self, name: usize, number: u64) {
        let time_ms = self.stamp();
        let event_id = self.take_id();
        let request = AppendRequest {
            boundary: BoundaryHash::of("orders"),
            incarnation: id(1),
            events: vec![EventToAppend {
                stored: stored("a", 0),
                due: Due::Now,
                ttl_ms: None,
                fire_if: None,
            }],
            idempotency: None,
            context: None,
            checked: None,
            tracking: None,
            fence: Some(self.fence(name, number)),
        };
        let batch = AppendBatch { time_ms, first_event_id: id(event_id), requests: vec![request] };
        let outcome = self.apply(&Command::AppendBatch(batch));
        let Outcome::AppendBatch(outcomes) = outcome else { panic!("{outcome:?}") };
        let written = matches!(outcomes[0], AppendOutcome::Written(_));
        assert!(written || outcomes[0] == AppendOutcome::Rejected(AppendRejection::LeaseLost));
        // The epoch alone says who may write: no holder knows another's epoch.
        let epoch = self.fence(name, number).epoch;
        let expected = self.model.get(&name).is_some_and(|known| id(known.epoch) == epoch);
        assert_eq!(written, expected);
    }

    /// What a reader sees is what the model says.
    fn compare(&self) {
        let view = lease::leases(&*self.replica.snapshot()).expect("readable");
        let mut seen: Vec<(LeaseName, Holder, EventId, u64)> = view
            .leases
            .into_iter()
            .map(|(name, lease): (LeaseName, Lease)| {
                (name, lease.holder, lease.epoch, lease.expires_at_ms - view.now_ms)
            })
            .collect();
        seen.sort();
        let mut expected: Vec<_> = self
            .model
            .iter()
            .map(|(name, known)| {
                (LeaseName::duty(NAMES[*name]), known.holder, id(known.epoch), known.left_ms)
            })
            .collect();
        expected.sort();
        assert_eq!(seen, expected);
    }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(300))]

    #[test]
    fn leases_equal_a_naive_model(steps in steps()) {
        let mut run = Run::new();
        steps.iter().for_each(|step| run.step(step));
    }
}

fn acquire(
    replica: &mut Replica,
    time_ms: u64,
    epoch: u64,
    lease: LeaseName,
    number: u64,
) -> AcquireLeaseOutcome {
    let command =
        AcquireLease { time_ms, event_id: id(epoch), lease, holder: holder(number), duration_ms: 1_000 };
    match replica.apply(&Command::AcquireLease(command)) {
        Outcome::AcquireLease(outcome) => outcome,
        other => panic!("{other:?}"),
    }
}

fn is_granted(outcome: &AcquireLeaseOutcome) -> bool {
    matches!(outcome, AcquireLeaseOutcome::Granted(_))
}

#[test]
fn a_leader_whose_clock_is_ahead_ends_no_lease_early() {
    let mut replica = Replica::new();
    assert!(is_granted(&acquire(&mut replica, 1_000, 1, LeaseName::duty("d"), 1)));
    replica.term = 2;
    // Ten minutes ahead: the first stamp counts as no time at all, the ones after it do.
    let ten_minutes = 600_000;
    replica.apply(&Command::Tick(Tick { time_ms: 1_500 + ten_minutes }));
    let outcome = acquire(&mut replica, 2_499 + ten_minutes, 2, LeaseName::duty("d"), 2);
    assert!(matches!(outcome, AcquireLeaseOutcome::Held { remaining_ms: 1, .. }), "{outcome:?}");
    assert!(is_granted(&acquire(&mut replica, 2_500 + ten_minutes, 3, LeaseName::duty("d"), 2)));
}

#[test]
fn a_lease_of_a_boundary_needs_that_life_of_it() {
    let mut replica = Replica::new();
    let definition = BoundaryDefinition { name: "orders".into(), ..BoundaryDefinition::default() };
    replica.install(1, id(1), definition);
    let hash = BoundaryHash::of("orders");
    let gone = AcquireLeaseOutcome::Rejected(LeaseRejection::BoundaryGone);
    assert_eq!(acquire(&mut replica, 2, 2, LeaseName::relay(hash, id(7)), 1), gone);
    assert_eq!(acquire(&mut replica, 2, 3, LeaseName::relay(BoundaryHash::of("nowhere"), id(1)), 1), gone);
    assert!(is_granted(&acquire(&mut replica, 2, 4, LeaseName::relay(hash, id(1)), 1)));
    assert!(is_granted(&acquire(&mut replica, 2, 5, LeaseName::subscriber(hash, id(1), ""), 2)));
}

#[test]
fn expired_leases_leave_no_rows() {
    let mut replica = Replica::new();
    for number in 0..100 {
        assert!(is_granted(&acquire(
            &mut replica,
            1_000,
            1 + number,
            LeaseName::duty(format!("d{number}")),
            1
        )));
    }
    let rows = |replica: &Replica| {
        replica.rows().into_iter().filter(|(key, _)| key[0] == tidemark_storage::tables::LEASES).count()
    };
    assert_eq!(rows(&replica), 100);
    for number in 0..20 {
        acquire(&mut replica, 5_000, 200 + number, LeaseName::duty("other"), 1);
    }
    assert_eq!(rows(&replica), 1);
}
