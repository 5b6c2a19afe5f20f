//! The example that docs/reference/clients.md links to.

use std::time::Duration;

use redis::{Client, Connection, RedisResult};

/// Holder, token, slot, lease in milliseconds, and 1 if replayed.
pub type Grant = (String, i64, i64, i64, i64);

pub fn acquire(con: &mut Connection, key: &str, holder: &str) -> RedisResult<Option<Grant>> {
    let grant: Option<(String, i64, i64, i64, i64)> = redis::cmd("SEM.ACQUIRE")
        .arg(key).arg("HOLDER").arg(holder).arg("CAPACITY").arg(8).arg("LEASE").arg(30_000)
        .query(con)?;
    let Some((holder, token, slot, lease, replayed)) = grant else {
        return Ok(None); // no permit is free
    };
    Ok(Some((holder, token, slot, lease, replayed)))
}

pub fn wait(client: &Client, key: &str, holder: &str, wait: u64) -> RedisResult<Option<Grant>> {
    // Each wait has its own connection. The timeout ends the wait if that connection dies silently.
    let mut con = client.get_connection_with_timeout(Duration::from_secs(5))?;
    con.set_read_timeout(Some(Duration::from_millis(wait + 5_000)))?;
    let grant: Option<(String, i64, i64, i64, i64)> = redis::cmd("SEM.ACQUIRE")
        .arg(key).arg("HOLDER").arg(holder).arg("CAPACITY").arg(8).arg("LEASE").arg(30_000).arg("WAIT").arg(wait)
        .query(&mut con)?;
    // None if the wait timed out
    Ok(grant)
}

pub fn renew(con: &mut Connection, key: &str, holder: &str, token: i64) -> RedisResult<i64> {
    let lease: i64 = redis::cmd("SEM.RENEW")
        .arg(key).arg(holder).arg("LEASE").arg(30_000).arg("TOKEN").arg(token)
        .query(con)?;
    Ok(lease)
}

pub fn release(con: &mut Connection, key: &str, holder: &str, token: i64) -> RedisResult<i64> {
    let released: i64 = redis::cmd("SEM.RELEASE")
        .arg(key).arg(holder).arg("TOKEN").arg(token)
        .query(con)?; // 0 if it was no longer held
    Ok(released)
}
