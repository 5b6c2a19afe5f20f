//! The example that docs/reference/clients.md links to.

use redis::{Connection, RedisResult};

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

pub fn wait(con: &mut Connection, key: &str, holder: &str, wait: u64) -> RedisResult<Option<Grant>> {
    // Use a dedicated connection without a read timeout.
    let grant: Option<(String, i64, i64, i64, i64)> = redis::cmd("SEM.ACQUIRE")
        .arg(key).arg("HOLDER").arg(holder).arg("CAPACITY").arg(8).arg("LEASE").arg(30_000).arg("WAIT").arg(wait)
        .query(con)?;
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
