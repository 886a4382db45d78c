//! Imports against a cluster that forgets, fails and refuses on demand.

use std::collections::{HashMap, VecDeque};

use async_trait::async_trait;
use parking_lot::Mutex;
use proptest::{prelude::*, test_runner::RngSeed};
use tidemark_proto::v1::{Event, EventToSave, GetEventsRequest, GetEventsResponse, Index, Tracking};

use tokio::time::Instant;

use super::{
    super::{Input, Invalid, Source, entries::Entry},
    *,
};

/// What happens to one call of `save`.
#[derive(Clone)]
enum Fate {
    /// Written and answered.
    Answered,
    /// Written, but the answer is lost.
    AnswerLost,
    /// Nothing was written.
    Failed(Error),
}

fn unavailable() -> Fate {
    Fate::Failed(Error::Unavailable { last: Some(ApiError::NoQuorum) })
}

#[derive(Default)]
struct State {
    fates: VecDeque<Fate>,
    written: Vec<EventToSave>,
    by_key: HashMap<String, SaveEventsRequest>,
    marks: HashMap<String, Tracking>,
    in_flight: usize,
    most_in_flight: usize,
}

#[derive(Default)]
pub struct FakeCluster(Mutex<State>);

impl FakeCluster {
    fn failing(fates: impl IntoIterator<Item = Fate>) -> Self {
        let cluster = Self::default();
        cluster.0.lock().fates.extend(fates);
        cluster
    }

    /// The types of the events, joined.
    fn written(&self) -> String {
        self.0.lock().written.iter().map(|event| event.event_type.as_str()).collect()
    }

    pub fn events(&self) -> Vec<EventToSave> {
        self.0.lock().written.clone()
    }

    pub async fn import(&self, entries: Entries, options: &ImportOptions) -> (Tally, Result<(), CliError>) {
        let mut tally = Tally::default();
        let result = import(self, entries, options, &mut tally, &mut Acknowledged::default()).await;
        (tally, result)
    }

    /// Imports a file, a day after the last one: no idempotency key is left.
    async fn file(&self, letters: &str, batch: usize) -> Result<Tally, CliError> {
        self.0.lock().by_key.clear();
        let (tally, result) = self.import(events(letters), &ImportOptions { batch, ..options() }).await;
        result.map(|()| tally)
    }
}

#[async_trait]
impl Destination for FakeCluster {
    async fn save(&self, request: SaveEventsRequest) -> Result<WriteResult, Error> {
        {
            let mut state = self.0.lock();
            state.in_flight += 1;
            state.most_in_flight = state.most_in_flight.max(state.in_flight);
        }
        tokio::task::yield_now().await;
        let mut state = self.0.lock();
        state.in_flight -= 1;
        let fate = state.fates.pop_front().unwrap_or(Fate::Answered);
        if let Fate::Failed(error) = fate {
            return Err(error);
        }
        let idempotency_key = request.idempotency_key.clone();
        let already_applied = match state.by_key.get(&idempotency_key) {
            Some(earlier) if *earlier == request => true,
            Some(_) => return Err(ApiError::IdempotencyKeyReused.into()),
            None => {
                state.written.extend(request.events.clone());
                state.marks.extend(request.tracking.clone().map(|mark| (mark.source.clone(), mark)));
                if let Some(alias) = request.tracking_alias.clone() {
                    state.marks.entry(alias.source.clone()).or_insert(alias);
                }
                state.by_key.insert(idempotency_key.clone(), request);
                false
            }
        };
        match fate {
            Fate::AnswerLost => Err(Error::OutcomeUnknown { idempotency_key }),
            Fate::Answered | Fate::Failed(_) => Ok(WriteResult { already_applied, ..WriteResult::default() }),
        }
    }

    async fn mark(&self, _: &str, name: &str) -> Result<Option<Tracking>, Error> {
        Ok(self.0.lock().marks.get(name).cloned())
    }

    async fn read(&self, _: GetEventsRequest) -> Result<GetEventsResponse, Error> {
        let stored = |EventToSave { event_id, event_type, data, .. }| Event {
            event_id,
            event_type,
            data,
            ..Event::default()
        };
        let events = self.0.lock().written.iter().rev().cloned().map(stored).collect();
        Ok(GetEventsResponse { events, ..GetEventsResponse::default() })
    }

    async fn indexes(&self, _: &str) -> Result<Vec<Index>, Error> {
        Ok(Vec::new())
    }
}

#[derive(Default)]
struct Acknowledged(Vec<u64>);

impl Observer for Acknowledged {
    fn acknowledged(&mut self, batch: &Batch, _: &Tally) -> Result<(), CliError> {
        self.0.extend(&batch.lines);
        Ok(())
    }
}

/// One event per letter, which is its type. A capital has an id: itself, but all after `W` share one.
fn events(letters: &str) -> Entries {
    Entries::of((1..).zip(letters.chars()).map(|(line, letter)| {
        let event_id = if letter.is_uppercase() { letter.min('X').to_string() } else { String::new() };
        Entry::new(
            EventToSave { event_id, event_type: letter.to_string(), ..EventToSave::default() },
            line,
            None,
        )
    }))
}

fn options() -> ImportOptions {
    ImportOptions {
        boundary: "b".to_owned(),
        scope: Scope::Files,
        label: "f".to_owned(),
        observations: Vec::new(),
        batch: 2,
        skip_lines: 0,
        order: Order::Kept,
        rate: None,
        patience: Duration::from_secs(60),
        misfits: None,
        text_mark: None,
        earlier: None,
    }
}

#[tokio::test(start_paused = true)]
async fn order_is_kept_when_answers_are_lost_and_leaders_change() {
    let not_leader = Fate::Failed(Error::Unavailable { last: Some(ApiError::NotLeader { leader: None }) });
    let fates =
        [Fate::Answered, Fate::AnswerLost, not_leader, unavailable(), Fate::Answered, Fate::AnswerLost];
    let cluster = FakeCluster::failing(fates);
    let (mut tally, mut seen) = (Tally::default(), Acknowledged::default());
    import(&cluster, events("abcdefgh"), &options(), &mut tally, &mut seen).await.unwrap();
    assert_eq!(cluster.written(), "abcdefgh");
    assert_eq!(seen.0, (1..=8).collect::<Vec<u64>>());
    assert_eq!(cluster.0.lock().most_in_flight, 1);
    assert_eq!((tally.events, tally.batches, tally.retries), (8, 4, 4));
    assert_eq!(tally.already_applied, 4, "the two batches whose answers were lost");
}

/// The last batch of a file that had grown was written again, and with another --batch all of them.
#[tokio::test(start_paused = true)]
async fn a_repeated_or_grown_file_writes_what_is_new_and_names_the_rest() {
    let cluster = FakeCluster::default();
    for (letters, batch, known) in [("aab", 2, 0), ("aab", 5, 3), ("aabaa", 2, 3), ("aabaacd", 100, 5)] {
        let tally = cluster.file(letters, batch).await.unwrap();
        assert_eq!((tally.events, tally.already_applied), (letters.len() as u64, known));
        assert_eq!(
            tally.left_out.imported.to_string(),
            if known == 0 { String::new() } else { format!("1-{known}") }
        );
        assert_eq!(cluster.written(), letters);
    }
}

/// The last line of one day's file was dropped, because the day before had it at the same place.
#[tokio::test(start_paused = true)]
async fn files_that_share_some_lines_are_all_written_and_each_once() {
    let cluster = FakeCluster::default();
    for _ in 0..2 {
        for letters in ["omz", "otz", "owz"] {
            cluster.file(letters, 2).await.unwrap();
        }
        assert_eq!(cluster.written(), "omzotzowz");
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_that_was_changed_or_shortened_after_its_first_batch_is_refused_there() {
    let cluster = FakeCluster::default();
    cluster.file("abcdef", 2).await.unwrap();
    for letters in ["abcxef", "abxdef", "abc"] {
        let refused = cluster.file(letters, 2).await.unwrap_err().to_string();
        assert!(refused.starts_with("f:3: ") && refused.contains("--key"), "{refused}");
    }
    let again = ImportOptions { scope: Scope::of_key("again".to_owned()), ..options() };
    cluster.import(events("abc"), &again).await.1.unwrap();
    assert_eq!(cluster.written(), "abcdefabc");
}

#[tokio::test(start_paused = true)]
async fn events_with_ids_are_recognised_at_any_place_unless_they_say_something_else() {
    let cluster = FakeCluster::default();
    cluster.file("ABCDXX", 2).await.unwrap();
    let tally = cluster.file("ABCEDYA", 2).await.unwrap();
    assert_eq!(cluster.written(), "ABCDXXEY");
    assert_eq!(
        (tally.left_out.stored.to_string(), tally.left_out.reused_ids.to_string()),
        ("3,5,7".into(), "6".into())
    );
    assert_eq!(cluster.file("ABCEDYA", 3).await.unwrap().already_applied, 7);
}

#[tokio::test(start_paused = true)]
async fn an_input_without_a_name_is_new_each_time_unless_its_key_is_given_and_leaves_no_marks() {
    let cluster = FakeCluster::failing([Fate::Answered, Fate::AnswerLost]);
    let once = || ImportOptions { scope: Scope::once(), patience: Duration::ZERO, ..options() };
    let first = once();
    let unknown = cluster.import(events("AAbbc"), &first).await.1.unwrap_err();
    assert_eq!((unknown.to_string().as_str(), unknown.code()), ("f:3-4: the outcome is unknown", 3));
    cluster.import(events("AAbbc"), &first).await.1.unwrap();
    let other_batches = cluster.import(events("AAbbc"), &ImportOptions { batch: 3, ..first }).await.1;
    assert!(matches!(other_batches, Err(CliError::Contested { .. })));
    cluster.import(events("AAbbc"), &once()).await.1.unwrap();
    assert_eq!((cluster.written().as_str(), cluster.0.lock().marks.len()), ("AAbbcAAbbc", 0));
}

#[tokio::test(start_paused = true)]
async fn a_save_that_may_have_been_written_is_never_called_unwritten() {
    let cluster = FakeCluster::failing([Fate::AnswerLost].into_iter().chain(vec![unavailable(); 10_000]));
    assert!(matches!(cluster.file("ab", 2).await, Err(CliError::OutcomeUnknown { .. })));
}

#[tokio::test(start_paused = true)]
async fn unordered_saves_overlap_and_are_reported_in_order() {
    let cluster = FakeCluster::failing([unavailable()]);
    let (mut tally, mut seen) = (Tally::default(), Acknowledged::default());
    let options =
        ImportOptions { order: Order::Free { in_flight: NonZeroUsize::new(4).unwrap() }, ..options() };
    import(&cluster, events("abcdefghijklmnop"), &options, &mut tally, &mut seen).await.unwrap();
    assert_eq!(seen.0, (1..=16).collect::<Vec<u64>>());
    assert_eq!(cluster.0.lock().most_in_flight, 4);
    assert_eq!(cluster.written().len(), 16);
}

#[tokio::test(start_paused = true)]
async fn a_refused_event_stops_the_import_at_its_line() {
    let refusal = ApiError::invalid("events[1].data", "nested too deeply");
    let cluster = FakeCluster::failing([Fate::Answered, Fate::Failed(refusal.into())]);
    let (tally, result) = cluster.import(events("abcdef"), &options()).await;
    assert_eq!(result.unwrap_err().to_string(), "f:4: invalid events[1].data: nested too deeply");
    assert_eq!((tally.events, cluster.written().as_str()), (2, "ab"));
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_stays_away_exhausts_the_patience() {
    let cluster = FakeCluster::failing(vec![unavailable(); 10_000]);
    let started = Instant::now();
    assert_eq!(cluster.file("ab", 2).await.unwrap_err().code(), 3);
    let waited = started.elapsed();
    assert!(waited > Duration::from_secs(55) && waited <= Duration::from_secs(60), "{waited:?}");
}

#[tokio::test]
async fn a_rate_spreads_the_saves() {
    let cluster = FakeCluster::default();
    let started = Instant::now();
    cluster
        .import(events("abcdefghijkl"), &ImportOptions { rate: NonZeroU32::new(10), ..options() })
        .await
        .1
        .unwrap();
    assert!(
        started.elapsed().as_millis() >= 799,
        "five pairs at 10 per second, less one burst, precede the last one"
    );
}

#[tokio::test]
async fn a_bad_line_ends_the_import_after_the_batches_before_it_unless_it_is_left_out() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let lines = ["a", "b", "c"].map(|letter| format!("{{\"event_type\":\"{letter}\"}}\n"));
    std::fs::write(&file, lines.concat() + "x\n").unwrap();
    let read = |invalid| Entries::read(Input::json(Source::new(file.path())), 2, invalid);
    let cluster = FakeCluster::default();
    let (tally, result) = cluster.import(read(Invalid::Stop), &options()).await;
    assert!(result.unwrap_err().to_string().contains(":4: "));
    assert_eq!((tally.events, cluster.written().as_str()), (2, "ab"));
    for skip_lines in [2, 0] {
        let (tally, result) =
            cluster.import(read(Invalid::Skip), &ImportOptions { skip_lines, ..options() }).await;
        result.unwrap();
        assert_eq!((tally.left_out.invalid.count, cluster.written().as_str()), (1, "abc"));
        assert!(tally.left_out.invalid.first[0].contains(":4: "));
    }
}

#[tokio::test(start_paused = true)]
async fn a_save_with_other_conditions_is_another_save() {
    let cluster = FakeCluster::default();
    for text in ["none: a=1", "none: a=1", "none: a=2"] {
        let crate::arguments::query::Expectation(fact) = text.parse().unwrap();
        cluster
            .import(events("Abc"), &ImportOptions { observations: vec![fact], ..options() })
            .await
            .1
            .unwrap();
    }
    assert_eq!((cluster.written().as_str(), cluster.0.lock().by_key.len()), ("AbcAbc", 2));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
    #[test]
    fn a_file_that_grows_between_imports_that_break_off_is_stored_once_and_in_order(
        letters in "[abA]{1,30}",
        runs in prop::collection::vec((0..8_usize, 1..6_usize, 0..6_usize, any::<bool>()), 0..6),
    ) {
        // An id stands for one event.
        let letters: String = letters.char_indices().map(|(at, it)| if letters[..at].contains('A') { it.to_ascii_lowercase() } else { it }).collect();
        let cluster = FakeCluster::default();
        tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
            let mut length = 0;
            for (growth, batch, answered, is_written) in runs {
                length = letters.len().min(length + growth);
                let last = if is_written { Fate::AnswerLost } else { unavailable() };
                cluster.0.lock().fates = vec![Fate::Answered; answered].into_iter().chain([last]).collect();
                let _ = cluster.import(events(&letters[..length]), &ImportOptions { batch, patience: Duration::ZERO, ..options() }).await;
            }
            cluster.0.lock().fates.clear();
            cluster.file(&letters, 4).await.unwrap();
        });
        prop_assert_eq!(cluster.written(), letters);
    }
}
