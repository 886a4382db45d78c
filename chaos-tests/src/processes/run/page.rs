//! The page that shows a run: for each round what was broken, how many saves of applications came through, and how long they took.

use std::{fmt::Write, time::Duration};

use super::{nemesis::Fault, report::Summary, round::Round};
use crate::{
    history::Append,
    invariants,
    processes::measure::latencies::{Latencies, milliseconds},
};

/// Saves are counted in steps of this.
const STEP: Duration = Duration::from_millis(250);

/// The size of a chart and of its parts, in pixels of the page.
const WIDTH: f64 = 1_000.0;
const FAULT_HEIGHT: f64 = 18.0;
const CHART_HEIGHT: f64 = 90.0;

const STYLE: &str = "
:root { color-scheme: light dark; --fine: #2b7a4b; --slow: #b8860b; --broken: #c0392b; --line: #8888; }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 1040px; margin: 2em auto; padding: 0 1em; }
table { border-collapse: collapse; } td, th { padding: .2em 1em .2em 0; text-align: left; }
td.number { text-align: right; } svg { width: 100%; height: auto; } svg text { font-size: 12px; fill: currentColor; }
.passed { color: var(--fine); } .failed { color: var(--broken); }
.fault { fill: var(--broken); opacity: .35; } .saves { fill: var(--fine); } .latency { fill: var(--slow); }
.axis { stroke: var(--line); }
";

/// The whole page.
pub(super) fn page(summary: &Summary, rounds: &[Round]) -> String {
    let (class, verdict) = if summary.passed { ("passed", "PASS") } else { ("failed", "FAIL") };
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>{verdict}: {} rounds with {}</title><style>{STYLE}</style>\
         <h1 class=\"{class}\">{verdict}</h1><p>{} nodes with {}, seed {}: {} appends acknowledged, {} conflicts, {} unknown, \
         {} reads, in {} rounds.</p>",
        summary.rounds,
        escaped(&summary.engine),
        summary.nodes,
        escaped(&summary.engine),
        summary.seed,
        summary.acknowledged,
        summary.conflicts,
        summary.unknown,
        summary.reads,
        summary.rounds
    );
    if !summary.problems.is_empty() {
        page += "<h2>Problems</h2><ul>";
        summary.problems.iter().for_each(|problem| add(&mut page, format_args!("<li>{}", escaped(problem))));
        page += "</ul>";
    }
    if !summary.silent_for.is_empty() {
        page += "<h2>Time without an acknowledged save during a fault</h2><table><tr><th>fault<th>times<th>median<th>longest";
        for (nemesis, times) in &summary.silent_for {
            add(
                &mut page,
                format_args!(
                    "<tr><td>{nemesis}<td class=number>{}<td class=number>{} ms<td class=number>{} ms",
                    times.count, times.median_ms, times.max_ms
                ),
            );
        }
        page += "</table>";
    }
    for (number, round) in (1..).zip(rounds) {
        add(&mut page, format_args!("<h2>Round {number}</h2>{}", chart(round)));
    }
    add(&mut page, format_args!("<h2>Invariants</h2><table>"));
    for (name, _) in invariants::ALL {
        let marker = format!(": {name}:");
        let is_violated = summary.problems.iter().any(|problem| problem.contains(&marker));
        let (class, verdict) = if is_violated { ("failed", "violated") } else { ("passed", "held") };
        add(&mut page, format_args!("<tr><td>{name}<td class={class}>{verdict}"));
    }
    page + "</table></html>\n"
}

/// Faults as bars, then saves per step, then their latency.
fn chart(round: &Round) -> String {
    let steps = steps(&round.steady, round.length);
    let faults_height = FAULT_HEIGHT * round.faults.len() as f64;
    let height = faults_height + 2.0 * CHART_HEIGHT + 40.0;
    let x = |time: Duration| WIDTH * time.as_secs_f64() / round.length.as_secs_f64().max(f64::EPSILON);
    let mut svg = format!(
        "<svg viewBox=\"0 0 {WIDTH} {height}\" role=\"img\" aria-label=\"{}\">",
        escaped(&round.shown())
    );
    for (row, Fault { what, began, ended, .. }) in round.faults.iter().enumerate() {
        let (left, top) = (x(*began), FAULT_HEIGHT * row as f64);
        let width = (x(*ended) - left).max(2.0);
        // The text stays inside the chart.
        let (anchor, at) =
            if left > WIDTH * 0.6 { ("end", left - 4.0) } else { ("start", left + width + 4.0) };
        add(
            &mut svg,
            format_args!(
                "<rect class=fault x={left:.1} y={top:.1} width={width:.1} height={:.1} />\
                 <text x={at:.1} y={:.1} text-anchor={anchor}>{}</text>",
                FAULT_HEIGHT - 4.0,
                top + FAULT_HEIGHT - 6.0,
                escaped(what)
            ),
        );
    }
    let most_saves = steps.iter().map(Latencies::count).max().unwrap_or(0);
    let slowest = steps.iter().map(Latencies::max).max().unwrap_or_default();
    let share = |value: f64, most: f64| CHART_HEIGHT * value / most.max(f64::EPSILON);
    let saves = steps.iter().map(|step| share(step.count() as f64, most_saves as f64));
    let latency = steps.iter().map(|step| share(milliseconds(step.max()), milliseconds(slowest)));
    let charts: [(&str, String, Vec<f64>); 2] = [
        (
            "saves",
            format!("saves per second, up to {}", most_saves as f64 / STEP.as_secs_f64()),
            saves.collect(),
        ),
        ("latency", format!("slowest save, up to {:.0} ms", milliseconds(slowest)), latency.collect()),
    ];
    let mut base = faults_height;
    for (class, title, heights) in charts {
        base += CHART_HEIGHT + 18.0;
        add(
            &mut svg,
            format_args!(
                "<text x=0 y={:.1}>{title}</text><line class=axis x1=0 x2={WIDTH} y1={base:.1} y2={base:.1} />",
                base - CHART_HEIGHT - 4.0
            ),
        );
        for (number, height) in (0_u32..).zip(heights) {
            add(
                &mut svg,
                format_args!(
                    "<rect class={class} x={:.1} y={:.1} width={:.1} height={height:.1} />",
                    x(STEP * number),
                    base - height,
                    (x(STEP) - 1.0).max(0.5)
                ),
            );
        }
    }
    svg + "</svg>"
}

/// How long the acknowledged saves took that were answered in each step.
fn steps(appends: &[Append], length: Duration) -> Vec<Latencies> {
    let count = usize::try_from(length.as_millis() / STEP.as_millis()).unwrap_or(0) + 1;
    let mut steps = vec![Vec::new(); count];
    for append in appends.iter().filter(|append| append.is_acknowledged()) {
        let step = usize::try_from(append.ended.as_millis() / STEP.as_millis()).unwrap_or(usize::MAX);
        if let Some(step) = steps.get_mut(step) {
            step.push(append.ended - append.began);
        }
    }
    steps.into_iter().map(Latencies::of).collect()
}

fn add(page: &mut String, what: std::fmt::Arguments<'_>) {
    page.write_fmt(what).expect("a text takes everything");
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use tidemark_storage::Position;

    use super::*;
    use crate::history::Outcome;

    #[test]
    fn saves_are_counted_when_they_are_answered() {
        let append = |began_ms, ended_ms| Append {
            client: 1,
            idempotency_key: None,
            event_ids: Vec::new(),
            context: Vec::new(),
            race: None,
            began: Duration::from_millis(began_ms),
            ended: Duration::from_millis(ended_ms),
            outcome: Outcome::Acknowledged { position: Position::START },
        };
        let unknown = Append { outcome: Outcome::Unknown, ..append(0, 10) };
        let steps =
            steps(&[append(0, 10), append(100, 260), append(240, 270), unknown], Duration::from_millis(600));
        let counts: Vec<usize> = steps.iter().map(Latencies::count).collect();
        assert_eq!((counts, steps[1].max()), (vec![1, 2, 0], Duration::from_millis(160)));
    }

    #[test]
    fn what_a_node_says_cannot_change_the_page() {
        assert_eq!(escaped("<b a=\"1\">&"), "&lt;b a=&quot;1&quot;&gt;&amp;");
    }
}
