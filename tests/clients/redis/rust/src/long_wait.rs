//! Tests a long WAIT. Connection waits, but MultiplexedConnection times out.

use std::time::{Duration, Instant};

use redis::{AsyncConnectionConfig, Client, Cmd, Connection, RedisResult};

use crate::helpers::{check, evict, info_field, plain, until, until_async, waited, Outcome};
use crate::permits::{acquire, wait, Grant};

const WAIT: u64 = 120_000; // longer than any client timeout
const LONGER: i64 = 1_500; // longer than the default response timeout

/// Returns a note for the report.
pub fn measure(key: &str) -> Outcome {
    let client = plain(2)?;
    let mut owner = client.get_connection()?;
    redis::cmd("SEM.CREATE").arg(key).arg(1).exec(&mut owner)?;

    acquire(&mut owner, key, "owner")?;
    blocking(&client, &mut owner, key)?;

    acquire(&mut owner, key, "owner")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let gave_up = runtime.block_on(multiplexed(&client, &mut owner, key))?;
    Ok(format!(
        "Connection: none; MultiplexedConnection: a timeout after {:.1} s, the connection stays open and the waiter queued \
         until it is dropped; set_response_timeout beyond WAIT waits longer",
        gave_up.as_secs_f64()
    ))
}

fn blocking(client: &Client, owner: &mut Connection, key: &str) -> Outcome<()> {
    std::thread::scope(|threads| {
        let woken = threads.spawn(|| wait(client, key, "patient", WAIT));
        until("patient has waited long", || Ok(waited(owner, key, "patient")? > Some(LONGER)))?;
        evict(owner, key, "owner")?;
        let grant = woken.join().map_err(|_| "the waiter panicked")??;
        check("holder", grant.map(|g| g.0), Some("patient".into()))
    })?;
    check("released", evict(owner, key, "patient")?, 1)
}

async fn multiplexed(client: &Client, owner: &mut Connection, key: &str) -> Outcome<Duration> {
    // Allow a slow connect. Only the response timeout is under test.
    let config = AsyncConnectionConfig::new().set_connection_timeout(None);
    let mut impatient = client.get_multiplexed_async_connection_with_config(&config).await?;
    let begin = Instant::now();
    let got: RedisResult<Option<Grant>> = waiting(key, "impatient").query_async(&mut impatient).await;
    let gave_up = begin.elapsed();
    check("a timeout", got.is_err_and(|e| e.is_timeout()), true)?;
    check("impatient is queued", info_field(owner, key, "waiters")?, 1)?;
    drop(impatient);
    until_async("impatient has left the queue", || Ok(info_field(owner, key, "waiters")? == 0)).await?;

    let config = config.set_response_timeout(Some(Duration::from_millis(WAIT + 5_000)));
    let mut patient = client.get_multiplexed_async_connection_with_config(&config).await?;
    let command = waiting(key, "patient");
    let woken = tokio::spawn(async move { command.query_async::<Option<Grant>>(&mut patient).await });
    until_async("patient has waited longer", || Ok(waited(owner, key, "patient")? > Some(LONGER))).await?;
    evict(owner, key, "owner")?;
    check("holder", woken.await??.map(|g| g.0), Some("patient".into()))?;
    check("released", evict(owner, key, "patient")?, 1)?;
    Ok(gave_up)
}

fn waiting(key: &str, holder: &str) -> Cmd {
    let mut command = redis::cmd("SEM.ACQUIRE");
    command.arg(key).arg("HOLDER").arg(holder).arg("WAIT").arg(WAIT);
    command
}
