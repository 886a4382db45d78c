//! Saves, conflicts and latency of the last hour, as bar graphs.

use maud::{Html, html};
use tidemark_proto::{
    ApiError,
    text::figures::grouped,
    v1::{self, ActivityMinute, Right},
};

use crate::{failure, visit::Visit};

/// In the units of the drawing, which is stretched to its box.
const HEIGHT: u64 = 48;
const STEP: usize = 5;

/// Nothing if the visitor may not see it.
pub(crate) async fn of_cluster(visit: &Visit) -> Option<Result<v1::GetActivityResponse, ApiError>> {
    if !visit.is_open() && !visit.is_granted(Right::Observe, "") {
        return None;
    }
    Some(visit.call(v1::GetActivityRequest {}).await)
}

pub(crate) fn graphs(visit: &Visit, answer: Option<Result<v1::GetActivityResponse, ApiError>>) -> Html {
    let Some(answer) = answer else { return html! {} };
    failure::part(visit, answer, |activity| {
        let series = |figure: fn(&ActivityMinute) -> u64| Vec::from_iter(activity.minutes.iter().map(figure));
        let (saves, conflicts, latencies) =
            (series(|at| at.saves), series(|at| at.conflicts), series(|at| at.latency_p99_us));
        let latest = latencies.iter().copied().rfind(|us| *us > 0).unwrap_or(0);
        let per_minute = |count| format!("{}/min", grouped(count));
        html! {
            h2 { "Last hour" }
            div.graphs {
                (graph("Appends", &grouped(saves.iter().sum()), &saves, per_minute))
                (graph("Conflicts", &grouped(conflicts.iter().sum()), &conflicts, per_minute))
                (graph("Append latency, latest p99", &latency(latest), &latencies, latency))
            }
            @for node_id in &activity.missing_node_ids { p.muted { "The appends that node " (node_id) " received are missing." } }
        }
    })
}

fn latency(us: u64) -> String {
    match us {
        0 => "–".to_owned(),
        1..10_000 => format!("{:.1} ms", us as f64 / 1e3),
        _ => format!("{} ms", grouped(us / 1_000)),
    }
}

fn graph(name: &str, headline: &str, values: &[u64], show: fn(u64) -> String) -> Html {
    let peak = values.iter().copied().max().unwrap_or(0);
    html! {
        figure {
            figcaption { span.muted { (name) } " " strong { (headline) } }
            svg viewBox={ "0 0 " (STEP * values.len()) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" {
                @for (index, value) in values.iter().enumerate().filter(|(_, value)| **value > 0) {
                    @let height = value.saturating_mul(HEIGHT).div_ceil(peak);
                    rect x=(STEP * index) y=(HEIGHT - height) width=(STEP - 1) height=(height) {
                        title { (show(*value)) ", " (values.len() - 1 - index) " min ago" }
                    }
                }
            }
            small { span { "1 h ago" } " " @if peak > 0 { span { "peak " (show(peak)) } " " } span { "now" } }
        }
    }
}
