//! `consume --post`: delivers an event to a URL, and turns the response into a verdict.
//!
//! No message repeats the URL, a header, a response's body or the argument of `--secret-file`: each may hold a secret.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use reqwest::{
    Response, StatusCode,
    header::{CONTENT_TYPE, DATE, HeaderMap, RETRY_AFTER},
};
use tidemark_client::{NotDone, Work};
use tidemark_proto::{
    causation::reference,
    v1::{Event, Nack},
    with_causes,
};
use tokio::time::{Instant, sleep_until, timeout};

use super::{
    Stop,
    blame::{Blame, Evidence, Failure},
    cloud_event,
    target::{PostArgs, Watched},
};
use crate::{exit::CliError, output::note};

/// A response's body is read only so that its connection can be reused.
const BODY_BYTES_MAX: usize = 64 << 10;
const BODY_TIMEOUT: Duration = Duration::from_secs(1);

/// A group delays no retry for longer.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(86_400);

/// For an overloaded receiver that names no time.
const OVERLOAD_PAUSE: Duration = Duration::from_secs(1);

/// After a longer pause an event is fetched again, because it may have been erased or skipped.
const HELD_MAX: Duration = Duration::from_secs(5);

pub struct Webhook {
    target: Watched,
    boundary: String,
    source: String,
    evidence: Mutex<Evidence>,
    paused_until: Mutex<Instant>,
}

impl Webhook {
    /// Nothing without `--post`.
    pub fn new(args: PostArgs, boundary: &str) -> Result<Option<Self>, CliError> {
        Ok(Watched::new(args)?.map(|target| Self {
            boundary: boundary.to_owned(),
            source: target.args.source.clone().unwrap_or_else(|| format!("/tidemark/{boundary}")),
            target,
            evidence: Mutex::default(),
            paused_until: Mutex::new(Instant::now()),
        }))
    }

    /// Sends nothing once `stop` has a reason, and sets one if the receiver is gone.
    pub async fn post(&self, work: Work, stop: &Stop) -> Result<(), NotDone> {
        let mut stopped = stop.subscribe();
        let paused = tokio::select! {
            biased;
            _ = stopped.wait_for(Option::is_some) => return Err(NotDone::stop_worker()),
            paused = self.wait_out_pause() => paused,
        };
        if let Some(paused) = paused
            && Self::may_be_outdated(&work.event, paused)
        {
            let reason = "the receiver had asked for a pause".to_owned();
            return Err(NotDone::nack(Nack {
                delay_ms: Some(0),
                reason,
                backs_off: false,
                keeps_attempt: true,
            }));
        }
        let position = work.event.position.unwrap_or_default();
        let id = reference(&self.boundary, position);
        let judge = |failure| self.evidence.lock().failed(position, failure);
        let (blame, reason, delay) = match self.send(&id, &work).await {
            Ok(response) if response.status().is_success() => {
                self.evidence.lock().succeeded(position);
                let _ = timeout(BODY_TIMEOUT, drain(response)).await;
                return Ok(());
            }
            Ok(response) if response.status() == StatusCode::GONE => {
                let why = "the receiver responded with 410 Gone, and its events stay in the group: post to another URL, or delete the group";
                stop.send_replace(Some(CliError::Refused(why.to_owned())));
                return Err(NotDone::stop_worker());
            }
            Ok(response) => {
                let (status, delay) = (response.status(), retry_after(response.headers()));
                let blame = judge(Failure::of_status(status));
                self.pause(status, delay, blame);
                (blame, refusal(status, delay), delay)
            }
            Err(error) => {
                let reason = if error.is_timeout() {
                    format!("no response within {:?} (--post-timeout)", self.target.args.post_timeout)
                } else {
                    with_causes("no response", &error)
                };
                (
                    judge(if error.is_connect() { Failure::OfReceiver } else { Failure::LikelyOfReceiver }),
                    reason,
                    None,
                )
            }
        };
        let counting = if blame.is_of_event { "" } else { ", not counted" };
        note(format!("{id}, attempt {}{counting}: {reason}", work.attempt));
        let delay_ms = delay.map(|delay| delay.as_millis() as u64);
        Err(NotDone::nack(Nack { delay_ms, reason, backs_off: true, keeps_attempt: !blame.is_of_event }))
    }

    /// Such an event goes back to the node, which decides by the cluster's clock whether it has expired.
    fn may_be_outdated(event: &Event, paused: Duration) -> bool {
        // An event that has waited for long may have been erased meanwhile.
        paused > HELD_MAX || event.expires_at.is_some()
    }

    /// How long that took, if there was a pause.
    async fn wait_out_pause(&self) -> Option<Duration> {
        let (began, mut waited) = (Instant::now(), None);
        // Another response may extend it meanwhile.
        loop {
            let until = *self.paused_until.lock();
            if until <= Instant::now() {
                return waited;
            }
            sleep_until(until).await;
            waited = Some(began.elapsed());
        }
    }

    async fn send(&self, id: &str, work: &Work) -> reqwest::Result<Response> {
        let (target, body) = (self.target.current(), cloud_event::encode(id, &self.source, &work.event));
        let timestamp = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        target
            .http
            .post(target.url.clone())
            .timeout(self.target.args.post_timeout)
            .header(CONTENT_TYPE, cloud_event::MEDIA_TYPE)
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp)
            .header("webhook-signature", target.secrets.sign(id, timestamp, &body))
            .body(body)
            .send()
            .await
            .map_err(reqwest::Error::without_url)
    }

    /// Pauses all requests if the receiver is overloaded. Pausing for each retry would let a few events take all of the time.
    fn pause(&self, status: StatusCode, delay: Option<Duration>, blame: Blame) {
        let pause = match (status.as_u16(), delay) {
            (429 | 502..=504, Some(delay)) if !blame.is_of_event => delay,
            (429, None) if blame.is_first => OVERLOAD_PAUSE,
            _ => return,
        };
        let mut until = self.paused_until.lock();
        *until = (Instant::now() + pause).max(*until);
    }
}

fn refusal(status: StatusCode, delay: Option<Duration>) -> String {
    let mut why = format!("the receiver responded with {status}");
    if let Some(delay) = delay {
        why.push_str(&format!(", retry after {:.0} s", delay.as_secs_f64()));
    }
    if status.is_redirection() {
        why.push_str("; redirects are not followed: give --post the final URL");
    }
    why
}

async fn drain(mut response: Response) {
    let mut bytes = 0;
    while bytes <= BODY_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        bytes += chunk.len();
    }
}

/// Nothing for a time that has come.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok().filter(|text| !text.is_empty());
    let date = |name| httpdate::parse_http_date(text(name)?).ok();
    let asked = text(RETRY_AFTER)?;
    let delay = if asked.bytes().all(|byte| byte.is_ascii_digit()) {
        Duration::from_secs(asked.parse().unwrap_or(u64::MAX))
    } else {
        // By the receiver's clock, which may differ from ours.
        date(RETRY_AFTER)?.duration_since(date(DATE).unwrap_or_else(SystemTime::now)).ok()?
    };
    (!delay.is_zero()).then_some(delay.min(RETRY_AFTER_MAX))
}
