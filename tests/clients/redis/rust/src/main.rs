//! Runs the scenario with redis-rs.

mod helpers;
mod long_wait;
mod permits;

use std::collections::HashMap;
use std::io;

use redis::{Client, Connection, RedisError};

use helpers::{check, encrypted, evict, info_field, guarded, ping, plain, step, anonymous, until, var, waited, Outcome};
use permits::{acquire, release, renew, wait, Grant};

struct Scenario {
    client: Client, // with default settings (RESP2)
    con: Connection,
    key: String,
    used: Vec<String>, // semaphores for the final leak check
    second: i64,       // token granted to the waiter
}

fn main() -> Outcome<()> {
    let client = plain(2)?;
    let con = client.get_connection()?;
    let mut scenario = Scenario { client, con, key: var("SEMSERVER_KEY"), used: vec![], second: 0 };

    step("connect2", scenario.connects(2));
    step("connect3", scenario.connects(3));
    step("create", scenario.create());
    step("acquire", scenario.acquires());
    step("wait", scenario.waits());
    step("timeout", scenario.times_out());
    step("renew", scenario.renews());
    step("release2", scenario.releases_twice());
    step("pipeline", scenario.pipeline());
    step("transaction", scenario.transaction());
    step("binary", scenario.binary());
    step("errors", scenario.errors());
    let long_wait = scenario.name("long_wait");
    step("blocking", long_wait::measure(&long_wait));
    step("restart", scenario.restart());
    step("password", password());
    step("tls", encrypted().and_then(|client| check("PING", ping(&client)?, "PONG".into())).map(|()| String::new()));
    step("clean", scenario.clean());
    Ok(())
}

fn password() -> Outcome {
    check("PING", ping(&guarded(&var("SEMSERVER_PASSWORD"))?)?, "PONG".into())?;
    let refused = ping(&anonymous()?).err().map(|e| e.to_string()).unwrap_or_default();
    check("without one", refused.contains("NOAUTH") || refused.contains("Authentication required"), true)?;
    match guarded("wrong")?.get_connection() {
        Ok(_) => Err("a wrong password: got a connection, want an error".into()),
        Err(e) => Ok(format!("wrong password: ErrorKind::{:?}", e.kind())),
    }
}

impl Scenario {
    /// Returns a semaphore key and registers it for the final leak check.
    fn name(&mut self, suffix: &str) -> String {
        self.used.push(format!("{}{suffix}", self.key));
        format!("{}{suffix}", self.key)
    }

    fn connects(&mut self, resp: u8) -> Outcome {
        let mut con = plain(resp)?.get_connection()?;
        let about: String = redis::cmd("CLIENT").arg("INFO").query(&mut con)?;
        check("CLIENT INFO", about.split_whitespace().any(|word| word == format!("resp={resp}")), true)?;

        let key = self.name(&format!("resp{resp}"));
        redis::cmd("SEM.CREATE").arg(&key).arg(1).exec(&mut con)?;
        check("holder", acquire(&mut con, &key, "one")?.map(|g| g.0), Some("one".into()))?;
        check("none left", acquire(&mut con, &key, "two")?, None)?;
        let info: redis::Value = redis::cmd("SEM.INFO").arg(&key).query(&mut con)?;
        check("SEM.INFO is a map", matches!(info, redis::Value::Map(_)), resp == 3)?;
        check("released", evict(&mut con, &key, "one")?, 1)?;
        Ok(String::new())
    }

    fn create(&mut self) -> Outcome {
        let (key, a) = (self.name("c"), self.name("a"));
        redis::cmd("SEM.CREATE").arg(&a).arg(1).exec(&mut self.con)?;
        let reply: String = redis::cmd("SEM.CREATE").arg(&key).arg(3).query(&mut self.con)?;
        check("CREATE", reply, "OK".into())?;
        check("capacity", info_field(&mut self.con, &key, "capacity")?, 3)?;
        Ok(String::new())
    }

    fn acquires(&mut self) -> Outcome {
        let key = format!("{}a", self.key);
        let grant: HashMap<String, redis::Value> =
            redis::cmd("SEM.ACQUIRE").arg(&key).arg("HOLDER").arg("slots").arg("LEASE").arg(60_000).arg("DETAILS")
                .query(&mut self.con)?;
        let token: i64 = redis::from_redis_value_ref(&grant["token"])?;
        let slots: Vec<(i64, i64)> = redis::from_redis_value_ref(&grant["slots"])?;
        check("token is positive", token > 0, true)?;
        check("slots", slots, vec![(0, 0)])?;
        check("released", evict(&mut self.con, &key, "slots")?, 1)?;

        let first = acquire(&mut self.con, &key, "first")?.ok_or("no permit")?;
        check("token grows", first.1 > token, true)?;
        check("lease", first.3, 30_000)?;
        Ok(String::new())
    }

    fn waits(&mut self) -> Outcome {
        let key = format!("{}a", self.key);
        let con = &mut self.con;
        let before = acquire(con, &key, "first")?.ok_or("no permit")?.1;
        let woken = std::thread::scope(|threads| -> Outcome<Option<Grant>> {
            let waiting = threads.spawn(|| wait(&self.client, &key, "second", 20_000));
            until("the second is queued", || Ok(waited(con, &key, "second")?.is_some()))?;
            check("released", evict(con, &key, "first")?, 1)?;
            Ok(waiting.join().map_err(|_| "the waiter panicked")??)
        })?;
        let (holder, token, ..) = woken.ok_or("the second got no permit")?;
        check("who waited", holder, "second".into())?;
        check("its token is greater", token > before, true)?;
        self.second = token;
        Ok(String::new())
    }

    fn times_out(&mut self) -> Outcome {
        check("reply after WAIT", wait(&self.client, &format!("{}a", self.key), "third", 200)?, None)?;
        Ok(String::new())
    }

    fn renews(&mut self) -> Outcome {
        let key = format!("{}a", self.key);
        check("lease", renew(&mut self.con, &key, "second", self.second)?, 30_000)?;
        check("lease with an old token", renew(&mut self.con, &key, "second", self.second - 1)?, 0)?;
        Ok(String::new())
    }

    fn releases_twice(&mut self) -> Outcome {
        let key = format!("{}a", self.key);
        check("with an old token", release(&mut self.con, &key, "second", self.second - 1)?, 0)?;
        check("first time", release(&mut self.con, &key, "second", self.second)?, 1)?;
        check("second time", release(&mut self.con, &key, "second", self.second)?, 0)?;
        Ok(String::new())
    }

    fn pipeline(&mut self) -> Outcome {
        let key = self.name("p");
        redis::cmd("SEM.CREATE").arg(&key).arg(1).exec(&mut self.con)?;
        let mut pipe = redis::pipe();
        for i in 0..100 {
            pipe.cmd("SEM.ACQUIRE").arg(&key).arg("HOLDER").arg(format!("h{i}"));
            pipe.cmd("SEM.RELEASE").arg(&key).arg(format!("h{i}"));
        }
        let replies: Vec<redis::Value> = pipe.query(&mut self.con)?;
        check("replies", replies.len(), 200)?;
        for (i, pair) in replies.chunks(2).enumerate() {
            let grant: Grant = redis::from_redis_value_ref(&pair[0])?;
            check("holder", grant.0, format!("h{i}"))?;
            check("released", &pair[1], &redis::Value::Int(1))?;
        }
        Ok(String::new())
    }

    fn transaction(&mut self) -> Outcome {
        let (x, y) = (self.name("x"), self.name("y"));
        redis::cmd("SEM.CREATE").arg(&x).arg(1).exec(&mut self.con)?;
        redis::cmd("SEM.CREATE").arg(&y).arg(1).exec(&mut self.con)?;
        let both: (Grant, Grant) = redis::pipe().atomic()
            .cmd("SEM.ACQUIRE").arg(&x).arg("HOLDER").arg("tx")
            .cmd("SEM.ACQUIRE").arg(&y).arg("HOLDER").arg("ty")
            .query(&mut self.con)?;
        check("holders", (both.0.0, both.1.0), ("tx".into(), "ty".into()))?;
        check("x released", evict(&mut self.con, &x, "tx")?, 1)?;
        check("y released", evict(&mut self.con, &y, "ty")?, 1)?;
        Ok(String::new())
    }

    fn binary(&mut self) -> Outcome {
        let (key, holder) = (self.name("b"), (0..=255).collect::<Vec<u8>>());
        redis::cmd("SEM.CREATE").arg(&key).arg(1).exec(&mut self.con)?;
        let grant: (Vec<u8>, i64, i64, i64, i64) =
            redis::cmd("SEM.ACQUIRE").arg(&key).arg("HOLDER").arg(&holder).query(&mut self.con)?;
        check("holder in the grant", &grant.0, &holder)?;
        let (_, rows): (String, Vec<(Vec<u8>, i64, i64, i64, i64, i64, String, String, i64)>) =
            redis::cmd("SEM.HOLDERS").arg(&key).query(&mut self.con)?;
        check("holder is listed", rows.iter().any(|row| row.0 == holder), true)?;
        let released: i64 = redis::cmd("SEM.RELEASE").arg(&key).arg(&holder).query(&mut self.con)?;
        check("released", released, 1)?;
        Ok(String::new())
    }

    fn errors(&mut self) -> Outcome {
        let key = self.name("e");
        redis::cmd("SEM.CREATE").arg(&key).arg(2).exec(&mut self.con)?;
        acquire(&mut self.con, &key, "e")?;
        self.refused("NOSEM", &["SEM.INFO", &format!("{key}nosuch")])?;
        self.refused("ERR", &["SEM.ACQUIRE", &key, "LEASE", "x"])?;
        self.refused("CONFLICT", &["SEM.ACQUIRE", &key, "HOLDER", "e", "PERMITS", "2"])?;
        let unknown = self.refused("ERR", &["SEM.NOSUCH", &key])?;
        check("detail", unknown.detail().is_some_and(|d| d.starts_with("unknown command")), true)?;
        evict(&mut self.con, &key, "e")?;
        Ok("RedisError, whose code() is the code".into())
    }

    /// Expects an error reply with the given code.
    fn refused(&mut self, code: &str, words: &[&str]) -> Outcome<RedisError> {
        match redis::cmd(words[0]).arg(&words[1..]).query::<redis::Value>(&mut self.con) {
            Ok(reply) => Err(format!("{words:?}: got {reply:?}, want an error").into()),
            Err(e) => check(words[0], e.code(), Some(code)).map(|()| e),
        }
    }

    /// Holds a permit across a server restart.
    fn restart(&mut self) -> Outcome {
        let key = self.name("r");
        redis::cmd("SEM.CREATE").arg(&key).arg(1).exec(&mut self.con)?;
        let before: Grant = redis::cmd("SEM.ACQUIRE").arg(&key).arg("HOLDER").arg("before").arg("LEASE").arg(600_000)
            .query(&mut self.con)?;
        println!("restart");
        let mut line = String::new();
        io::stdin().read_line(&mut line)?;
        check("the harness says", line.trim(), "restarted")?;

        let first = redis::cmd("SEM.INFO").arg(&key).exec(&mut self.con);
        check("a command on the old connection fails", first.as_ref().is_err_and(|e| e.is_unrecoverable_error()), true)?;
        let client = self.client.clone();
        until("a new connection works", || match client.get_connection() {
            Ok(con) => {
                self.con = con;
                Ok(redis::cmd("SEM.INFO").arg(&key).exec(&mut self.con).is_ok())
            }
            Err(_) => Ok(false),
        })?;
        let released: i64 = redis::cmd("SEM.RELEASE").arg(&key).arg("before").arg("TOKEN").arg(before.1).query(&mut self.con)?;
        check("released", released, 1)?;
        Ok("the old Connection stays broken; a new one from the same Client works".into())
    }

    fn clean(&mut self) -> Outcome {
        for key in self.used.clone() {
            check(&format!("{key} in use"), info_field(&mut self.con, &key, "in_use")?, 0)?;
            check(&format!("{key} waiters"), info_field(&mut self.con, &key, "waiters")?, 0)?;
        }
        Ok(String::new())
    }
}
