//! Readers that remember where boundaries begin find what others find, in whatever order they look at old and new views.

use std::{num::NonZeroU64, sync::Arc};

use proptest::{collection::vec, prelude::*, sample::Index};
use tidemark_state_machine::{
    Boundary, Command,
    boundary::BoundaryDefinition,
    command::{AppendBatch, AppendRequest, Due, EventToAppend, Sweep, Tick},
    read::{self, FirstVisiblePositions, PageRequest, RowBudget, Unlimited},
};
use tidemark_storage::{Direction, EventId, Position, Snapshot};

use crate::fixture::{Replica, stored};

#[derive(Clone, Debug)]
enum Step {
    /// Events that happen after `delay_ms`.
    Save {
        count: usize,
        delay_ms: u64,
        ttl_ms: Option<NonZeroU64>,
    },
    /// Time passes.
    Pass(u64),
    Sweep,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let ttl =
        proptest::option::weighted(0.8, (1_u64..40).prop_map(|ms| NonZeroU64::new(ms).expect("above 0")));
    let step = prop_oneof![
        3 => (1_usize..4, prop_oneof![Just(0_u64), 0_u64..30], ttl)
            .prop_map(|(count, delay_ms, ttl_ms)| Step::Save { count, delay_ms, ttl_ms }),
        2 => (0_u64..30).prop_map(Step::Pass),
        1 => Just(Step::Sweep),
    ];
    vec(step, 1..40)
}

struct Run {
    replica: Replica,
    boundary: Boundary,
    time_ms: u64,
}

impl Run {
    fn new(width_ms: u64) -> Self {
        let mut replica = Replica::new();
        let definition = BoundaryDefinition {
            name: "orders".into(),
            time_bucket_ms: width_ms,
            ..BoundaryDefinition::default()
        };
        let boundary = replica.install(1_000, EventId::new(1).expect("in range"), definition);
        Self { replica, boundary, time_ms: 1_000 }
    }

    fn take(&mut self, step: &Step) {
        let time_ms = self.time_ms;
        let command = match step {
            Step::Save { count, delay_ms, ttl_ms } => {
                let due = match delay_ms {
                    0 => Due::Now,
                    delay_ms => Due::At { time_ms: time_ms + delay_ms },
                };
                let event = EventToAppend { stored: stored("event", 0), due, ttl_ms: *ttl_ms, fire_if: None };
                let last_id = read::last_event_id(&*self.replica.snapshot()).expect("readable");
                let request = AppendRequest {
                    boundary: self.boundary.hash(),
                    incarnation: self.boundary.incarnation,
                    events: vec![event; *count],
                    idempotency: None,
                    context: None,
                    checked: None,
                    tracking: None,
                    fence: None,
                };
                let first_event_id = last_id.checked_add(1).expect("in range");
                Command::AppendBatch(AppendBatch { time_ms, first_event_id, requests: vec![request] })
            }
            Step::Pass(ms) => {
                self.time_ms += ms;
                Command::Tick(Tick { time_ms: self.time_ms })
            }
            Step::Sweep => Command::Sweep(Sweep { time_ms }),
        };
        self.replica.apply(&command);
    }
}

fn request(from: Option<Position>, count_max: usize) -> PageRequest {
    PageRequest { from, until: None, direction: Direction::Ascending, count_max, bytes_max: 1 << 20 }
}

proptest! {
    #![proptest_config(crate::property_cases::cases(400))]

    #[test]
    fn a_census_that_follows_in_small_steps_counts_each_visible_event_once(
        steps in steps(),
        rows in 1_usize..4,
        width_ms in prop_oneof![Just(1_u64), Just(10)],
    ) {
        let (mut run, beginnings) = (Run::new(width_ms), FirstVisiblePositions::default());
        let (mut census, mut seen) = (read::Census::default(), std::collections::BTreeSet::new());
        for step in &steps {
            run.take(step);
            let (view, boundary) = (run.replica.snapshot(), &run.boundary);
            let head = read::head(&*view, boundary).expect("readable");
            while census.counted_to < head {
                census.advance(&*view, boundary, &beginnings, head, rows).expect("readable");
            }
            let all = read::read_events(&*view, boundary, &request(None, 1_000), None, &mut Unlimited);
            seen.extend(all.expect("readable").events.iter().map(|(key, _)| key.position()));
            prop_assert_eq!(census.events, seen.len() as u64);
            let ends = census.types.values().next().map(|counts| (&counts.first, &counts.last));
            prop_assert_eq!(ends, seen.first().zip(seen.last()));
        }
    }

    #[test]
    fn what_is_passed_over_is_never_missed(
        steps in steps(),
        looks in vec((any::<Index>(), 1_usize..6, any::<bool>()), 1..40),
        width_ms in prop_oneof![Just(1_u64), Just(10)],
    ) {
        let mut run = Run::new(width_ms);
        let mut views: Vec<Arc<dyn Snapshot>> = vec![run.replica.snapshot()];
        for step in &steps {
            run.take(step);
            views.push(run.replica.snapshot());
        }
        let (boundary, beginnings) = (&run.boundary, FirstVisiblePositions::default());
        for (view, count, asks_for_ends) in looks {
            let view = &**view.get(&views);
            let request = request(None, count);
            let plain = read::read_events(view, boundary, &request, None, &mut Unlimited).expect("readable");
            if asks_for_ends {
                let ends = beginnings.ends(view, boundary).expect("readable");
                let first = plain.events.first().map(|(key, _)| key.position());
                prop_assert!(first.is_none_or(|first| ends.is_some_and(|(begin, last)| begin <= first && first <= last)));
            }
            let page = beginnings.read_events(view, boundary, &request, None, &mut Unlimited);
            prop_assert_eq!(page.expect("readable"), plain);
        }
    }
}

#[test]
fn what_is_gone_is_passed_once() {
    let mut run = Run::new(1);
    let ttl_ms = NonZeroU64::new(10);
    run.take(&Step::Save { count: 1_000, delay_ms: 0, ttl_ms });
    run.take(&Step::Save { count: 1, delay_ms: 0, ttl_ms: None });
    run.take(&Step::Pass(20));
    let (view, beginnings) = (run.replica.snapshot(), FirstVisiblePositions::default());
    let rows = |rows_max| {
        let mut budget = RowBudget(rows_max);
        let read = beginnings.read_events(&*view, &run.boundary, &request(None, 10), None, &mut budget);
        (read.expect("readable").events.len(), rows_max - budget.0)
    };
    assert_eq!(rows(600), (0, 600), "a page that ends early is not the end");
    assert_eq!(rows(600), (1, 401));
    assert_eq!(rows(600), (1, 1));
}
