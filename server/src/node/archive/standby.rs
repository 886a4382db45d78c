//! Runs a standby until it is promoted, with its probes and metrics.

use std::time::Duration;

use axum::{
    http::{Uri, header::CONTENT_TYPE},
    routing::get,
};
use futures::future::{OptionFuture, join};
use tidemark_raft::{
    Identity, Progress,
    archive::{Archive, Error, Standby, Step},
    environment::{Clock, SystemClock},
    vfs::RealVfs,
};
use tokio::{
    runtime::Handle,
    sync::watch,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use super::{fitness, founders, not_started, refused};
use crate::{
    config::Config,
    metrics::{self, archive::StandbyReadings},
    node::{
        StartError,
        offline::restore::target,
        ports::{
            addresses::bind_if_set,
            certificate_files,
            metrics_listener::{asks_for_quorum, probed, serve},
            security::Port,
        },
        resources::descriptors::Descriptors,
    },
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// An attempt may have read a whole base, so the pause after a failure is as long as the attempt, within these bounds.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(60);

const CHECK_SETTINGS_EVERY: Duration = Duration::from_secs(5);

/// A ready standby has all that the archive had this long ago.
const BEHIND_MAX: Duration = Duration::from_secs(30);

#[derive(Default)]
struct Status {
    /// With its timeline.
    state: Option<(u64, Progress)>,
    current_at: Option<Instant>,
    problem: Option<String>,
    expiries_ms: Vec<(&'static str, u64)>,
}

/// Returns at once if the node is a member.
pub(super) async fn follow(archive: Archive, config: &Config) -> Result<(), StartError> {
    if matches!(Identity::read(&RealVfs, &config.data_dir), Ok(Some(_))) {
        return Ok(());
    }
    let target = target(config).map_err(|error| not_started(refused(error)))?;
    let listener = bind_if_set(config.metrics.listen.as_ref(), Descriptors::of(config).metrics).await?;
    let port = Port::of_metrics(config, certificate_files::load_for_clients(config)?);
    let ((status, seen), stop) = (watch::channel(Status::default()), CancellationToken::new());
    let serving = listener.map(|listener| {
        tracing::info!(address = %listener.address(), "serving metrics");
        let renewing = port
            .certificate
            .clone()
            .map(|certificate| certificate_files::follow_for_standby(config, certificate));
        // A client that keeps its connection must not delay the promotion.
        stop.run_until_cancelled(join(
            serve(router(seen), listener, port, stop.clone()),
            OptionFuture::from(renewing),
        ))
    });
    let (own, stopped) = (config.clone(), stop.clone());
    let thread = tokio::task::spawn_blocking(move || {
        let standby = Standby::open(archive, target, founders(&own), own.feature_level())?;
        tracing::info!("this node is a standby: it follows the archive, and serves no clients");
        Handle::current()
            .block_on(stopped.run_until_cancelled(keep_up(standby, &own, status)))
            .unwrap_or(Ok(()))
    });
    let following = async {
        let _stop = stop.drop_guard_ref();
        thread.await
    };
    join(following, OptionFuture::from(serving))
        .await
        .0
        .map_err(|_| StartError::Interrupted)?
        .map_err(not_started)
}

async fn keep_up(mut standby: Standby, config: &Config, status: watch::Sender<Status>) -> Result<(), Error> {
    let (mut check_at, mut obstacle, mut expiries_ms) = (Instant::now(), None, Vec::new());
    loop {
        let began = Instant::now();
        if began >= check_at {
            let addresses = fitness::check_addresses(config).await.map_err(|error| error.to_string());
            obstacle = addresses.and(fitness::check_files(config).await).err();
            standby.set_obstacle(obstacle.clone().unwrap_or_default());
            (check_at, expiries_ms) =
                (began + CHECK_SETTINGS_EVERY, fitness::expiries_ms(config).unwrap_or_default());
        }
        let (pause, problem) = match standby.step().await {
            Ok(Step::Promoted) => return Ok(()),
            Ok(Step::Advanced) => (Duration::ZERO, None),
            Ok(Step::Idle) => (POLL_INTERVAL, None),
            Err(error @ (Error::State(_) | Error::Directory(_))) => return Err(error),
            Err(error) => (began.elapsed().clamp(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX), Some(error.to_string())),
        };
        let problem =
            problem.or_else(|| obstacle.as_ref().map(|why| format!("it could not be a member: {why}")));
        if let Some(new) = problem.as_ref().filter(|_| problem != status.borrow().problem) {
            tracing::warn!("the standby waits: {new}");
        }
        status.send_replace(Status {
            state: standby.state().map(|state| (state.timeline(), state.progress())),
            current_at: standby.current_at(),
            problem,
            expiries_ms: expiries_ms.clone(),
        });
        sleep(pause).await;
    }
}

fn router(status: watch::Receiver<Status>) -> axum::Router {
    let seen = status.clone();
    let ready = async move |uri: Uri| {
        probed(match *seen.borrow() {
            _ if asks_for_quorum(&uri) => Some("a standby serves no clients"),
            Status { problem: Some(_), .. } => {
                Some("the standby cannot follow the archive, or could not be a member; its log says why")
            }
            Status { state: None, .. } => Some("the standby loads a base"),
            Status { current_at: Some(at), .. } if at.elapsed() <= BEHIND_MAX => None,
            _ => Some("the standby catches up, or builds its indexes"),
        })
    };
    let page = async move || {
        let Status { state, problem, expiries_ms, .. } = &*status.borrow();
        let readings = StandbyReadings {
            is_failing: problem.is_some(),
            expiries_ms: expiries_ms.clone(),
            timeline: state.map_or(0, |(timeline, _)| timeline),
            applied_index: state.map_or(0, |(_, progress)| progress.index()),
            lag_ms: state
                .map(|(_, progress)| SystemClock::default().wall_ms().saturating_sub(progress.clock_ms)),
        };
        ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], readings.text())
    };
    axum::Router::new()
        .route("/metrics", get(page))
        .route("/livez", get(async || probed(None)))
        .route("/readyz", get(ready))
}
