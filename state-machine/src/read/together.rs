//! A shortcut for many history checks at once: queries that differ only in the values of unindexed fields share one search.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tidemark_storage::{Direction, Position, Read};

use super::{
    Budget, HistoryCheck, HistoryView, PageRequest, PreparedQuery, RowBudget, read_events, unchanged::Match,
};
use crate::{
    boundary::Boundary,
    command::AppendRequest,
    context::ObservationKind,
    fault::Fault,
    index::plan::Planner,
    query::{Comparison, Criterion, LazyFields, Query, Tag, Value, fields::StoreField, names::Names},
    recent_values::hash_of,
    stored_event::Event,
};

/// Keys and bytes between two looks at whether the search can end.
const PAGE_KEYS: u64 = 256;
const PAGE_BYTES: usize = 1 << 20;

/// Queries, each with the position after which its matches count.
type Wanted<'q> = BTreeMap<&'q Query, Position>;

enum Found {
    Latest(Match),
    NothingAfter(Position),
}

/// What shared searches have found in one view of one boundary.
#[derive(Clone, Default)]
pub(super) struct SharedSearches(Option<Arc<BTreeMap<Query, Found>>>);

impl SharedSearches {
    /// The latest match after `after`. `None`: a search has to tell.
    pub(super) fn latest_match(&self, query: &Query, after: Position) -> Option<Option<Match>> {
        match self.0.as_ref()?.get(query)? {
            Found::Latest(found) => Some((found.0 > after).then_some(*found)),
            Found::NothingAfter(position) => (*position <= after).then_some(None),
        }
    }
}

/// As [`check_history`](super::check_history) for each of `requests`, all on one budget.
///
/// # Panics
///
/// If they are for different boundaries.
pub fn check_together(
    source: &(impl Read + ?Sized),
    requests: &[AppendRequest],
    budget: &mut dyn Budget,
) -> Result<Vec<HistoryCheck>, Fault> {
    let mut view = HistoryView::new(source)?;
    if let Some(first) = requests.first()
        && let Some(boundary) = super::boundary(source, first.boundary)?
    {
        assert!(
            requests.iter().all(|request| request.boundary == first.boundary),
            "a search reads one boundary"
        );
        let (planner, mut found) = (Planner::load(source, &boundary)?, BTreeMap::new());
        for (common, wanted) in
            families(&planner, requests).into_iter().filter(|(_, wanted)| wanted.len() > 1)
        {
            found.extend(search(source, (&boundary, &*planner), common, wanted, budget)?);
        }
        view.shared = SharedSearches(Some(Arc::new(found)));
    }
    requests.iter().map(|request| view.check(request, budget)).collect()
}

fn is_unindexed_value(planner: &Planner, tag: &Tag) -> bool {
    tag.operator.narrowing() == Some(Comparison::Eq)
        && StoreField::of_key(&tag.key).is_none()
        && !planner.has_field(&tag.key)
}

/// The queries of `requests`, by what is left of them without their unindexed values. A search for that reads the same keys.
fn families<'q>(
    planner: &Planner,
    requests: &'q [AppendRequest],
) -> BTreeMap<BTreeSet<Criterion>, Wanted<'q>> {
    let rest = |criterion: &Criterion| {
        let tags =
            Vec::from_iter(criterion.tags.iter().filter(|tag| !is_unindexed_value(planner, tag)).cloned());
        (tags.len() < criterion.tags.len()).then_some(Criterion { tags })
    };
    let mut families = BTreeMap::<_, Wanted<'q>>::new();
    for request in requests {
        for (observation, kind) in request.context.iter().flat_map(|context| context.iter()) {
            let Some(common) = observation.query.criteria.iter().map(rest).collect::<Option<BTreeSet<_>>>()
            else {
                continue;
            };
            let after = match (&request.checked, kind) {
                (Some(checked), _) => checked.frontier,
                (None, ObservationKind::After) => observation.position,
                (None, ObservationKind::Latest) => Position::NONE,
            };
            let earliest = families.entry(common).or_default().entry(&observation.query).or_insert(after);
            *earliest = after.min(*earliest);
        }
    }
    families
}

/// Reads the matches of `common` from the newest on, and shows each to the queries that ask for one of its values.
fn search(
    source: &(impl Read + ?Sized),
    (boundary, planner): (&Boundary, &Planner),
    common: BTreeSet<Criterion>,
    mut wanted: Wanted<'_>,
    budget: &mut dyn Budget,
) -> Result<Vec<(Query, Found)>, Fault> {
    let queries = Vec::from_iter(wanted.keys().map(|query| PreparedQuery::new((*query).clone())));
    let mut uses = BTreeMap::<&Tag, usize>::new();
    for tag in
        queries.iter().flat_map(|asked| asked.query().tags()).filter(|tag| is_unindexed_value(planner, tag))
    {
        *uses.entry(tag).or_default() += 1;
    }
    let (hash, mut by_value) = (boundary.hash(), BTreeMap::<u64, Vec<&PreparedQuery>>::new());
    for asked in &queries {
        for criterion in &asked.query().criteria {
            let rarest = criterion.tags.iter().filter_map(|tag| Some((*uses.get(tag)?, tag))).min();
            let (_, tag) = rarest.expect("each criterion of a family has an unindexed value");
            for value in Value::equal_to(&tag.value) {
                by_value.entry(hash_of(hash, &tag.key, &value)).or_default().push(asked);
            }
        }
    }
    let names = Names::new(uses.keys().map(|tag| tag.key.as_str()));
    let narrows = common.iter().all(|criterion| !criterion.tags.is_empty());
    let common = narrows.then(|| PreparedQuery::new(Query { criteria: Vec::from_iter(common) }));
    let (mut from, mut found) = (None, Vec::new());
    while !wanted.is_empty() && budget.spend() {
        let request = PageRequest {
            from,
            until: None,
            direction: Direction::Descending,
            count_max: usize::MAX,
            bytes_max: PAGE_BYTES,
        };
        let mut keys = RowBudget(PAGE_KEYS);
        let page = read_events(source, boundary, &request, common.as_ref(), &mut keys)?;
        if !(keys.0 + 1..PAGE_KEYS).all(|_| budget.spend()) {
            break;
        }
        for (key, value) in page.events {
            let event = Event::decode(key, value)?;
            let leaves = names.select(&mut LazyFields::of(&event));
            let candidates =
                names.values(&leaves).filter_map(|(name, value)| by_value.get(&hash_of(hash, name, value)));
            for asked in candidates.flatten() {
                if wanted.contains_key(asked.query()) && asked.confirms(&event) {
                    wanted.remove(asked.query());
                    found.push((
                        asked.query().clone(),
                        Found::Latest((event.position(), event.stored.expires_at_ms)),
                    ));
                }
            }
        }
        from = page.next;
        wanted.retain(|query, after| {
            let goes_on = from.is_some_and(|next| next > *after);
            found.extend((!goes_on).then(|| ((*query).clone(), Found::NothingAfter(*after))));
            goes_on
        });
    }
    Ok(found)
}
