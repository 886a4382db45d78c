//! `tidemark audit`: the events of `tidemark_admin` and `tidemark_audit`, in the order of their time.

use std::{collections::VecDeque, time::Duration};

use clap::Args;
use serde_json::{Map, Value, json};
use tidemark_client::{ApiError, Client, Error};
use tidemark_proto::v1::{Event, GetEventsRequest, Position};
use tidemark_state_machine::{access::AUDIT_BOUNDARY, catalog::ADMIN_BOUNDARY};

use crate::{
    arguments::time_span::TimeSpan,
    exit::CliError,
    output::{Output, event_lines::date, note, or_dash, printable},
    signals::interrupted,
};

/// Nodes save their records this often.
const POLL: Duration = Duration::from_secs(1);
const PAGE: u32 = 1_000;

/// Shows who changed what, and who was refused
///
/// Prints one line per event of the boundaries tidemark_admin and tidemark_audit, the oldest first. `tidemark access audit` sets
/// what is recorded.
#[derive(Args, Debug)]
pub struct AuditArgs {
    #[command(flatten)]
    times: TimeSpan,
    /// Goes on with new events as they come.
    #[arg(long, short)]
    follow: bool,
}

/// One boundary, as far as it has been read.
struct Cursor {
    request: GetEventsRequest,
    events: VecDeque<Event>,
    has_more: bool,
}

impl Cursor {
    /// The place of the next event.
    async fn peek(&mut self, client: &Client) -> Result<Option<(i64, i64)>, Error> {
        while self.events.is_empty() && self.has_more {
            let page = match client.get_events(self.request.clone()).await {
                // It is created when the level of audit is first raised.
                Err(Error::Api(ApiError::BoundaryUnknown { .. } | ApiError::BoundaryInactive { .. })) => {
                    Default::default()
                }
                page => page?,
            };
            let after = |last: Position| Position { prepare_position: last.prepare_position + 1, ..last };
            let next = page
                .next_position
                .filter(|_| page.has_more)
                .or_else(|| page.events.last()?.position.map(after));
            self.request.from_position = next.or(self.request.from_position);
            (self.events, self.has_more) = (page.events.into(), page.has_more);
        }
        Ok(self
            .events
            .front()
            .and_then(|event| event.position)
            .map(|at| (at.commit_position, at.prepare_position)))
    }
}

/// Runs the command.
pub async fn run(client: &Client, args: AuditArgs, output: Output) -> Result<(), CliError> {
    let query = args.times.narrow(None)?;
    let [mut admin, mut audit] = [ADMIN_BOUNDARY, AUDIT_BOUNDARY].map(|boundary| {
        let request = GetEventsRequest {
            boundary: boundary.to_owned(),
            query: query.clone(),
            count: PAGE,
            ..Default::default()
        };
        Cursor { request, events: VecDeque::new(), has_more: true }
    });
    let print = async {
        let mut is_empty = true;
        loop {
            let next = match (admin.peek(client).await?, audit.peek(client).await?) {
                (Some(one), Some(other)) if other < one => audit.events.pop_front(),
                _ => admin.events.pop_front().or_else(|| audit.events.pop_front()),
            };
            match next {
                Some(event) => print(&event, output).map(|()| is_empty = false)?,
                None if args.follow => {
                    tokio::time::sleep(POLL).await;
                    (admin.has_more, audit.has_more) = (true, true);
                }
                None => break,
            }
        }
        if is_empty {
            note("nothing was recorded in that time");
        }
        Ok(())
    };
    tokio::select! {
        printed = print => printed,
        () = interrupted() => Err(CliError::Interrupted),
    }
}

/// The catalog has who did it in the metadata, and the audit in the data.
fn print(event: &Event, output: Output) -> Result<(), CliError> {
    let object = |bytes: &[u8]| serde_json::from_slice::<Map<String, Value>>(bytes).unwrap_or_default();
    let (mut details, mut author) = (object(&event.data), object(&event.metadata));
    let [by, shown, host] =
        ["by", "shown", "host"].map(|name| author.remove(name).or_else(|| details.remove(name)));
    let says_something = |(_, value): &(&String, &Value)| {
        ![json!(""), json!([]), json!(false), json!(0), Value::Null].contains(value)
    };
    let parts: Vec<_> =
        details.iter().filter(says_something).map(|(name, value)| format!("{name}={value}")).collect();
    let known = [&by, &shown, &host].into_iter().filter_map(|value| value.as_ref()?.as_str());
    let who: Vec<_> = known.filter(|text| !["nothing", "admin.token"].contains(text)).collect();
    let time = date(event);
    let line =
        format!("{time}  {:<18} {:<32} {}", event.event_type, or_dash(who.join(", ")), parts.join(" "));
    let json = json!({"time": time, "event_type": event.event_type, "by": by, "shown": shown, "host": host, "details": details});
    output.result(&json, printable(&line))
}
