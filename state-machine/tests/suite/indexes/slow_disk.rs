//! On a slow disk the lookups of a page overlap, and the page is the same.

use parking_lot::Mutex;
use tidemark_storage::{Error, KeyRange, Read, Visit};

use super::*;

/// Records how many events were looked up together, each time.
pub struct Disk<'a> {
    view: &'a dyn Snapshot,
    is_slow: bool,
    lookups: Mutex<Vec<usize>>,
}

impl Read for Disk<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.lookups.lock().extend(tables::is_event_key(key).then_some(1));
        self.view.get(key)
    }

    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>, Error> {
        self.lookups.lock().push(keys.len());
        self.view.get_many(keys)
    }

    fn waits_for_disk(&self) -> bool {
        self.is_slow
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<(), Error> {
        self.view.scan(range, direction, visit)
    }
}

pub fn assert_same_pages(
    view: &dyn Snapshot,
    boundary: &Boundary,
    asked: &PreparedQuery,
    (direction, count_max, rows): (Direction, usize, u64),
) {
    let slow = Disk { view, is_slow: true, lookups: Mutex::default() };
    let mut request = PageRequest { from: None, until: None, direction, count_max, bytes_max: usize::MAX };
    loop {
        let page =
            read::read_events(view, boundary, &request, Some(asked), &mut RowBudget(rows)).expect("readable");
        assert_eq!(
            read::read_events(&slow, boundary, &request, Some(asked), &mut RowBudget(rows))
                .expect("readable"),
            page
        );
        let Some(next) = page.next else { return };
        request.from = Some(next);
    }
}

/// Appends `count` events of the account `a`, each followed by `between` of another one.
pub fn append_context(run: &mut Run, count: usize, between: usize) {
    let accounts = (0..count).flat_map(|_| std::iter::once("a").chain(std::iter::repeat_n("b", between)));
    append_data(run, accounts.map(|account| format!(r#"{{"account":"{account}"}}"#)));
}

pub fn append_data(run: &mut Run, data: impl IntoIterator<Item = String>) {
    let event = |(index, data): (usize, String)| EventToAppend {
        stored: stored_json("Paid", &data, index),
        due: Due::Now,
        ttl_ms: None,
        fire_if: None,
    };
    run.append(data.into_iter().enumerate().map(event).collect());
}

/// Reads a page of the account `a`. Gives the number of its events, and how many were looked up together each time.
pub fn lookups(run: &Run, is_slow: bool, count_max: usize) -> (usize, Vec<usize>) {
    let view = run.replica.snapshot();
    let disk = Disk { view: &*view, is_slow, lookups: Mutex::default() };
    let asked = PreparedQuery::new(query(&[tag("account", Operator::Eq, "a")]));
    let request = PageRequest {
        from: None,
        until: None,
        direction: Direction::Ascending,
        count_max,
        bytes_max: usize::MAX,
    };
    let boundary = run.boundary();
    // On a new thread, shortcuts are not compared with the general path, which would look events up.
    let read =
        || read::read_events(&disk, &boundary, &request, Some(&asked), &mut Unlimited).expect("readable");
    #[expect(clippy::disallowed_methods, reason = "this is a read of a test, and not apply")]
    let page = std::thread::scope(|scope| scope.spawn(read).join().expect("the read succeeds"));
    (page.events.len(), disk.lookups.into_inner())
}

fn indexed_context(count: usize, between: usize) -> Run {
    let mut run = Run::new();
    run.step(&Step::Create(index("by_account", &["account"])));
    append_context(&mut run, count, between);
    while run.replica.fill(1_000) {}
    run
}

#[test]
fn the_lookups_of_a_context_overlap_only_on_a_slow_disk() {
    let run = indexed_context(20, 5);
    assert_eq!(lookups(&run, false, 100), (20, vec![1; 20]));
    assert_eq!(lookups(&run, true, 100), (20, vec![16, 4]));
    // One more than the page shows where the next page begins.
    assert_eq!(lookups(&run, true, 3), (3, vec![4]));
}

#[test]
fn neighbours_are_read_with_a_cursor_also_on_a_slow_disk() {
    assert_eq!(lookups(&indexed_context(20, 0), true, 100), (20, vec![1, 1]));
}
