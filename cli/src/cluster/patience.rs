//! Waits for calls whose duration grows with the store.

use std::time::Duration;

use tidemark_client::Error;
use tidemark_proto::{ApiError, text::health::Severity, v1::GetClusterInfoResponse};
use tokio::time::{Instant, sleep};

use super::verdict::problems;

/// The longest limit that a request can name: 49 days.
const UNLIMITED: Duration = Duration::from_millis(u32::MAX as u64);

const POLL: Duration = Duration::from_secs(5);
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// Gives `call` the `seconds` of `--patience`. Without them, it may go on as long as `cluster` responds and has a quorum.
pub(crate) async fn patiently<T, C, I>(
    seconds: Option<u32>,
    cluster: impl Fn() -> I,
    call: impl FnOnce(Duration) -> C,
) -> Result<T, Error>
where
    C: Future<Output = Result<T, Error>>,
    I: Future<Output = Result<GetClusterInfoResponse, Error>>,
{
    let outage = async {
        let mut worked_at = Instant::now();
        loop {
            let error = match cluster().await {
                Ok(info)
                    if info.leader_id != 0
                        && problems(&info).iter().all(|found| found.severity != Severity::Outage) =>
                {
                    None
                }
                Ok(_) => Some(ApiError::NoQuorum.into()),
                Err(error) => Some(error),
            };
            match error {
                None => worked_at = Instant::now(),
                Some(error) if worked_at.elapsed() >= OUTAGE_MAX => return error,
                Some(_) => {}
            }
            sleep(POLL).await;
        }
    };
    tokio::select! {
        result = call(seconds.map_or(UNLIMITED, |seconds| Duration::from_secs(seconds.into()))) => result,
        error = outage, if seconds.is_none() => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use tidemark_proto::v1::MemberInfo;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_call_of_hours_ends_only_at_a_given_limit_or_after_an_outage() {
        for (seconds, outage, expected) in
            [(None, 100..120, (true, 7_200)), (None, 100..200, (false, 125)), (Some(9), 0..0, (false, 9))]
        {
            let began = Instant::now();
            let cluster = || {
                let member = MemberInfo { node_id: 1, voter: true, reachable: true, ..MemberInfo::default() };
                let leader_id = u64::from(!outage.contains(&began.elapsed().as_secs()));
                std::future::ready(Ok(GetClusterInfoResponse {
                    leader_id,
                    members: vec![member],
                    ..Default::default()
                }))
            };
            let call = async |limit| {
                let done = tokio::time::timeout(limit, sleep(Duration::from_secs(7_200))).await;
                done.map_err(|_| ApiError::DeadlineExceeded.into())
            };
            assert_eq!(
                (patiently(seconds, cluster, call).await.is_ok(), began.elapsed().as_secs()),
                expected
            );
        }
    }
}
