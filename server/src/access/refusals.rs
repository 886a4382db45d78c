//! The calls that this node has refused or would have refused, for `tidemark access status`.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tidemark_proto::v1;

use crate::convert::event::timestamp;

const KINDS_MAX: usize = 1_000;
const KEPT_MS: u64 = 24 * 3_600_000;

/// One kind of refusal.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Refusal {
    pub(super) rpc: &'static str,
    pub(super) boundary: String,
    pub(super) caller: String,
    pub(super) host: String,
    pub(super) why: String,
    pub(super) let_through: bool,
}

/// Each kind with its count and its latest time.
#[derive(Default)]
pub(super) struct Refusals(Mutex<BTreeMap<Refusal, (u64, u64)>>);

impl Refusals {
    pub(super) fn add(&self, refusal: Refusal, now_ms: u64) {
        let mut kinds = self.0.lock();
        let (count, last_ms) = kinds.entry(refusal).or_default();
        (*count, *last_ms) = (if is_kept(*last_ms, now_ms) { *count + 1 } else { 1 }, now_ms);
        if kinds.len() > KINDS_MAX
            && let Some(oldest) =
                kinds.iter().min_by_key(|(_, (_, last_ms))| *last_ms).map(|(oldest, _)| oldest.clone())
        {
            kinds.remove(&oldest);
        }
    }

    pub(super) fn list(&self, node_id: u64, now_ms: u64) -> Vec<v1::Refusal> {
        let kinds = self.0.lock().clone().into_iter().filter(|(_, (_, last_ms))| is_kept(*last_ms, now_ms));
        let listed =
            kinds.map(|(Refusal { rpc, boundary, caller, host, why, let_through }, (count, last_ms))| {
                let last_at = Some(timestamp(last_ms));
                v1::Refusal {
                    node_id,
                    rpc: rpc.to_owned(),
                    boundary,
                    caller,
                    host,
                    why,
                    count,
                    last_at,
                    let_through,
                }
            });
        listed.collect()
    }
}

fn is_kept(last_ms: u64, now_ms: u64) -> bool {
    now_ms.saturating_sub(last_ms) < KEPT_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_kinds_of_a_day_are_kept_with_their_counts() {
        let of = |boundary: u64| Refusal {
            rpc: "",
            boundary: boundary.to_string(),
            caller: String::new(),
            host: String::new(),
            why: String::new(),
            let_through: false,
        };
        let refusals = Refusals::default();
        (0..1_500).for_each(|at| refusals.add(of(at), at));
        refusals.add(of(700), 2_000);
        let kept = refusals.list(1, 2_000);
        assert_eq!((kept.len(), kept.iter().any(|kept| kept.boundary == "499")), (1_000, false));
        let later = refusals.list(1, KEPT_MS + 1_999);
        assert_eq!(Vec::from_iter(later.iter().map(|kept| (&*kept.boundary, kept.count))), [("700", 2)]);
    }
}
