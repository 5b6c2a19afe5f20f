//! Helpers for configuration, assertions and polling.

use std::env;
use std::error::Error;
use std::fmt::Debug;
use std::fs;
use std::time::{Duration, Instant};

use redis::{Client, Commands, ConnectionInfo, IntoConnectionInfo, RedisConnectionInfo, TlsCertificates};

/// The result of a step: a note for the report, or an error.
pub type Outcome<T = String> = Result<T, Box<dyn Error>>;

const POLL: Duration = Duration::from_millis(20);
/// Generous, for slow machines.
const POLL_TIMEOUT: Duration = Duration::from_secs(30);

pub fn var(name: &str) -> String {
    env::var(name).unwrap_or_else(|_| panic!("{name} is not set"))
}

/// The server without a password; `resp` is 2 or 3.
pub fn plain(resp: u8) -> Outcome<Client> {
    Ok(Client::open(format!("redis://{}/?protocol={resp}", var("SEMSERVER_ADDR")))?)
}

/// The server that requires a password, without credentials.
pub fn anonymous() -> Outcome<Client> {
    Ok(Client::open(format!("redis://{}", var("SEMSERVER_AUTH_ADDR")))?)
}

/// The server that requires a password.
pub fn guarded(password: &str) -> Outcome<Client> {
    let info: ConnectionInfo = format!("redis://{}", var("SEMSERVER_AUTH_ADDR")).into_connection_info()?;
    let login = RedisConnectionInfo::default().set_username(var("SEMSERVER_USER")).set_password(password);
    Ok(Client::open(info.set_redis_settings(login))?)
}

/// The TLS server.
pub fn encrypted() -> Outcome<Client> {
    // This fails only if a provider is already installed.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let trusted = TlsCertificates { client_tls: None, root_cert: Some(fs::read(var("SEMSERVER_TLS_CA"))?) };
    Ok(Client::build_with_tls(format!("rediss://{}", var("SEMSERVER_TLS_ADDR")), trusted)?)
}

/// Prints the result of a step.
pub fn step(name: &str, outcome: Outcome) {
    let (word, detail) = match outcome {
        Ok(seen) => ("ok", seen),
        Err(why) => ("failed", why.to_string()),
    };
    println!("{name}\t{word}\t{}", detail.replace(['\n', '\t'], " "));
}

pub fn check<T: PartialEq + Debug>(what: &str, got: T, want: T) -> Outcome<()> {
    if got == want {
        return Ok(());
    }
    Err(format!("{what}: got {got:?}, want {want:?}").into())
}

/// Polls until the condition is true.
pub fn until(what: &str, mut condition: impl FnMut() -> Outcome<bool>) -> Outcome<()> {
    let end = Instant::now() + POLL_TIMEOUT;
    while !condition()? {
        if Instant::now() > end {
            return Err(format!("timed out after {POLL_TIMEOUT:?}: {what}").into());
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// Like `until`, but lets other tasks run.
pub async fn until_async(what: &str, mut condition: impl FnMut() -> Outcome<bool>) -> Outcome<()> {
    let end = Instant::now() + POLL_TIMEOUT;
    while !condition()? {
        if Instant::now() > end {
            return Err(format!("timed out after {POLL_TIMEOUT:?}: {what}").into());
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// A row of SEM.WAITERS: holder, permits, milliseconds waited, remaining wait, client, group, priority, cost.
pub type Waiter = (String, i64, i64, i64, String, String, i64, i64);

/// Returns how long the holder has been queued.
pub fn waited(con: &mut redis::Connection, key: &str, holder: &str) -> Outcome<Option<i64>> {
    let (_, rows): (String, Vec<Waiter>) = redis::cmd("SEM.WAITERS").arg(key).query(con)?;
    Ok(rows.into_iter().find(|row| row.0 == holder).map(|row| row.2))
}

/// Returns a field of SEM.INFO.
pub fn info_field(con: &mut redis::Connection, key: &str, name: &str) -> Outcome<i64> {
    let info: std::collections::HashMap<String, redis::Value> = redis::cmd("SEM.INFO").arg(key).query(con)?;
    let value = info.get(name).ok_or_else(|| format!("SEM.INFO without {name}"))?;
    Ok(redis::from_redis_value_ref(value)?)
}

/// Whether the server answers.
pub fn ping(client: &Client) -> Outcome<String> {
    Ok(client.get_connection()?.ping()?)
}

/// Releases a holder's permit, whatever its token.
pub fn evict(con: &mut redis::Connection, key: &str, holder: &str) -> redis::RedisResult<i64> {
    redis::cmd("SEM.RELEASE").arg(key).arg(holder).query(con)
}
