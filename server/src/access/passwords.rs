//! Hashes and checks passwords, few at a time, and slows down guessing.

use std::{convert::Infallible, net::IpAddr, num::NonZeroU32, sync::Arc, time::Duration};

use argon2::{
    Argon2,
    password_hash::{PasswordHasher, PasswordVerifier, phc::PasswordHash},
};
use governor::Quota;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use secrecy::{ExposeSecret, SecretString};
use tidemark_proto::{ApiError, FAILED_LOGINS_LIMIT, WRONG_PASSWORDS_LIMIT};
use tidemark_raft::environment::Environment;
use tidemark_state_machine::access::{Verifier, rows};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{AccessControl, Pass, audit::Record, credentials, state::Unknown};
use crate::{
    convert::errors,
    write_path::{RateLimiter, rate_limiter},
};

const BYTES_MIN: usize = 12;
const BYTES_MAX: usize = 1_024;

/// Each hash takes 19 MiB and a core.
const RUNNING_MAX: usize = 2;
const WAITING_MAX: usize = 64;

/// Hashes in a row that have the priority of other requests, after which one per `PROMPT_HASH_EVERY` has. That rate takes a few
/// percent of one core.
const PROMPT_HASHES_MAX: NonZeroU32 = NonZeroU32::new(20).expect("it is not 0");
const PROMPT_HASH_EVERY: Duration = Duration::from_secs(1);

/// Failures for one user from one address, after which there is one attempt per `ATTEMPT_EVERY`.
const FAILURES_MAX: NonZeroU32 = NonZeroU32::new(5).expect("it is not 0");
const ATTEMPT_EVERY: Duration = Duration::from_secs(10);

/// Failures from one address, whatever the users, after which it waits between two.
const HOST_FAILURES_MAX: NonZeroU32 = NonZeroU32::new(20).expect("it is not 0");
const HOST_FAILURE_EVERY: Duration = Duration::from_secs(2);

/// Addresses, and pairs of a user and an address, whose failures are remembered.
const GUESSERS_MAX: usize = 10_000;

/// The hash of a user's name, which may be a password, and the address that tries it.
type Guesser = ([u8; 32], Option<IpAddr>);

pub(super) struct Passwords {
    environment: Environment,
    admitted: Arc<Semaphore>,
    running: Arc<Semaphore>,
    prompt_hashes: RateLimiter,
    failures: Cache<Guesser, Arc<RateLimiter>>,
    /// Without this, a stranger who tries a new name each time keeps the cores and all places in the queue busy.
    hosts: Cache<Option<IpAddr>, Arc<HostFailures>>,
}

struct HostFailures {
    allowed: RateLimiter,
    paused_until: Mutex<Duration>,
}

impl Passwords {
    pub(super) fn new(environment: Environment) -> Self {
        let (admitted, running) = (Semaphore::new(RUNNING_MAX + WAITING_MAX), Semaphore::new(RUNNING_MAX));
        let quota =
            Quota::with_period(PROMPT_HASH_EVERY).expect("it is not 0").allow_burst(PROMPT_HASHES_MAX);
        let prompt_hashes = rate_limiter(quota, &environment);
        Self {
            environment,
            admitted: admitted.into(),
            running: running.into(),
            prompt_hashes,
            failures: Cache::new(GUESSERS_MAX),
            hosts: Cache::new(GUESSERS_MAX),
        }
    }

    /// The job that hashes holds the turn: a caller that hangs up does not end the work.
    async fn turn(&self) -> Result<[OwnedSemaphorePermit; 2], ApiError> {
        let full = |_| over("passwords that wait for their check", WAITING_MAX as u64);
        let admitted = Arc::clone(&self.admitted).try_acquire_owned().map_err(full)?;
        Ok([admitted, Arc::clone(&self.running).acquire_owned().await.map_err(|_| ApiError::Stopping)?])
    }

    /// As [`turn`](Self::turn), unless `host` has failed too often.
    async fn turn_of(&self, host: Option<IpAddr>) -> Result<[OwnedSemaphorePermit; 2], ApiError> {
        let unless_paused = || match self.hosts.get(&host) {
            Some(failures) if self.environment.clock.monotonic() < *failures.paused_until.lock() => {
                Err(over(FAILED_LOGINS_LIMIT, HOST_FAILURES_MAX.get().into()))
            }
            _ => Ok(()),
        };
        unless_paused()?;
        let turn = self.turn().await?;
        // Those before it in the queue may have failed meanwhile.
        unless_paused().map(|()| turn)
    }

    /// Runs a `job` that hashes a password. A flood of hashes gives way to all other work. The occasional one does not, because
    /// an administrator must be able to log in to a node whose processors are busy.
    async fn run<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        if self.prompt_hashes.check().is_ok() {
            self.environment.blocking(job).await
        } else {
            self.environment.background(job).await
        }
    }

    fn note_failure(&self, host: Option<IpAddr>) {
        let new = || {
            let quota =
                Quota::with_period(HOST_FAILURE_EVERY).expect("it is not 0").allow_burst(HOST_FAILURES_MAX);
            let allowed = rate_limiter(quota, &self.environment);
            Ok::<_, Infallible>(Arc::new(HostFailures { allowed, paused_until: Mutex::default() }))
        };
        let Ok(failures) = self.hosts.get_or_insert_with(&host, new);
        if let Err(not_until) = failures.allowed.check() {
            *failures.paused_until.lock() = not_until.earliest_possible();
        }
    }
}

impl AccessControl {
    /// What the cluster keeps of a new password.
    pub(crate) async fn hash_password(&self, password: SecretString) -> Result<Verifier, ApiError> {
        if !(BYTES_MIN..=BYTES_MAX).contains(&password.expose_secret().len()) {
            return Err(ApiError::invalid("password", format!("must have {BYTES_MIN} to {BYTES_MAX} bytes")));
        }
        let turn = self.passwords.turn().await?;
        let hashed = self.passwords.run(move || (hash(&password), turn)).await.0;
        hashed.ok_or_else(|| ApiError::Internal { what: "hash a password".to_owned() })
    }

    /// The stored hash of the password of `user`, if `password` is that one. Unknown and disabled users cost as much.
    pub(crate) async fn check_password(
        self: &Arc<Self>,
        user: &str,
        password: SecretString,
        pass: &Pass,
    ) -> Result<Verifier, ApiError> {
        let Passwords { environment, failures, .. } = &self.passwords;
        let turn = self.passwords.turn_of(pass.host).await.inspect_err(|_| self.count_login("throttled"))?;
        let guesser = (*blake3::hash(user.as_bytes()).as_bytes(), pass.host);
        let quota = Quota::with_period(ATTEMPT_EVERY).expect("it is not 0").allow_burst(FAILURES_MAX);
        let attempts = failures
            .get_or_insert_with(&guesser, || Ok::<_, ApiError>(Arc::new(rate_limiter(quota, environment))))?;
        if attempts.check().is_err() {
            self.count_login("throttled");
            return Err(over(WRONG_PASSWORDS_LIMIT, FAILURES_MAX.get().into()));
        }
        let db = self.raft.database();
        let access = Arc::downgrade(self);
        let name = user.to_owned();
        let checked = self.passwords.run(move || {
            let _turn = turn;
            let user = rows::user(&*db, &name)?;
            let stored = credentials::password_hash(&*db, &name)?;
            // The hash must not keep the directory of a node that stops locked.
            drop(db);
            let is_right =
                matches(stored.as_ref(), &password) && user.as_ref().is_some_and(|user| !user.disabled);
            // Here, so that the result is also noted if the caller hangs up.
            match access.upgrade() {
                Some(access) if is_right => access.note_right_password(guesser),
                Some(access) => access.note_wrong_password(guesser, user.map(|user| user.name)),
                None => {}
            }
            Ok(stored.filter(|_| is_right))
        });
        let stored = checked.await.map_err(|fault| errors::fault(&fault))?;
        self.audit.check_open()?;
        stored.ok_or_else(|| Unknown::Invalid.into())
    }

    fn note_right_password(&self, guesser: Guesser) {
        self.count_login("succeeded");
        self.passwords.failures.remove(&guesser);
    }

    /// `user` is absent if the name is no user's. Such a name is not recorded, because people type passwords there.
    fn note_wrong_password(&self, (_, host): Guesser, user: Option<String>) {
        self.count_login("failed");
        self.passwords.note_failure(host);
        self.record(Record {
            event_type: "LogInFailed",
            by: user.unwrap_or_default(),
            host: host.map(|host| host.to_string()).unwrap_or_default(),
            ..Record::default()
        });
    }

    fn count_login(&self, result: &'static str) {
        self.logins_total.get_or_create(&[("result", result)]).inc();
    }
}

fn over(limit: &str, maximum: u64) -> ApiError {
    ApiError::full(limit, maximum, maximum + 1)
}

fn hash(password: &SecretString) -> Option<Verifier> {
    let hashed = Argon2::default().hash_password(password.expose_secret().as_bytes()).ok()?;
    Some(Verifier(hashed.to_string().into()))
}

fn matches(stored: Option<&Verifier>, password: &SecretString) -> bool {
    match stored.and_then(|stored| PasswordHash::new(str::from_utf8(&stored.0).ok()?).ok()) {
        Some(stored) => {
            Argon2::default().verify_password(password.expose_secret().as_bytes(), &stored).is_ok()
        }
        None => {
            std::hint::black_box(hash(password));
            false
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::BoxFuture;
    use tidemark_raft::environment::{Clock, Executor};

    use super::*;
    use crate::{
        config::{Address, Config, Engine},
        node::Node,
    };

    /// Has a clock that the test sets, runs each job at once, and counts those of low priority.
    #[derive(Default)]
    struct Machine {
        now: Mutex<Duration>,
        background_jobs: Mutex<u32>,
    }

    impl Clock for Machine {
        fn wall_ms(&self) -> u64 {
            0
        }

        fn monotonic(&self) -> Duration {
            *self.now.lock()
        }
    }

    impl Executor for Machine {
        fn spawn(&self, _task: BoxFuture<'static, ()>) {
            unreachable!("a hash needs no task")
        }

        fn spawn_blocking(&self, job: Box<dyn FnOnce() + Send>) {
            job();
        }

        fn spawn_background(&self, job: Box<dyn FnOnce() + Send>) {
            *self.background_jobs.lock() += 1;
            job();
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn only_a_flood_of_hashes_gives_way_to_other_work() {
        let listen = Address::new("127.0.0.1", 0);
        let node = Node::start(Config { engine: Engine::Memory, listen, ..Config::default() }).await.unwrap();
        let (_, of_node) = node.api().raft_and_environment();
        let machine = Arc::<Machine>::default();
        let passwords =
            Passwords::new(Environment { clock: machine.clone(), executor: machine.clone(), ..of_node });
        let in_background_of = async |hashes: u32| {
            for _ in 0..hashes {
                passwords.run(|| ()).await;
            }
            std::mem::take(&mut *machine.background_jobs.lock())
        };

        assert_eq!(in_background_of(20).await, 0);
        assert_eq!(in_background_of(100).await, 100);
        *machine.now.lock() += Duration::from_secs(3);
        assert_eq!(in_background_of(100).await, 97);
    }

    #[test]
    fn a_hash_has_the_written_parameters_and_fits_only_its_password() {
        let password = SecretString::from("a long password");
        let stored = hash(&password).unwrap();
        assert!(stored.0.starts_with(b"$argon2id$v=19$m=19456,t=2,p=1$"));
        assert!(matches(Some(&stored), &password));
        assert!(!matches(Some(&stored), &"a long passworD".into()) && !matches(None, &password));
    }
}
