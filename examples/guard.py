"""Runs a job while holding one of the two permits of the semaphore "loader".

    pip install redis
    python guard.py [HOST:PORT …]      for a cluster, list all nodes
"""

import signal
import socket
import sys
import threading
import time
import uuid

import redis
from redis.backoff import NoBackoff
from redis.exceptions import ClusterDownError
from redis.retry import Retry

NODES = sys.argv[1:] or ["127.0.0.1:7360"]
KEY, CAPACITY = "loader", 2
LEASE = 30  # seconds until the permit is released after a crash
WAIT = 300  # seconds to wait for a permit or an available server
OPTIONS = {}  # such as username="loader", password="…", ssl=True, ssl_ca_certs="ca.pem"
FINISHED = threading.Event()


def work():
    """Your job."""
    for row in range(3):
        print("row", row, flush=True)
        time.sleep(1)


def log(*words):
    print(*words, file=sys.stderr, flush=True)


def is_retryable(error):
    """Reports whether a retry can succeed."""
    refused = isinstance(error, (redis.ResponseError, redis.AuthenticationError))
    return not refused or isinstance(error, ClusterDownError) or str(error).startswith(("SHUTDOWN", "UNCERTAIN"))


def send(*command, timeout=5):
    """Sends a command to each node in turn until one answers. Retries are safe because of the holder ID."""
    for node in NODES:
        host, port = node.rsplit(":", 1)
        try:
            with redis.Redis(
                host, int(port), socket_connect_timeout=2, socket_timeout=min(timeout, 5),  # for the handshake
                single_connection_client=True, retry=Retry(NoBackoff(), 0), **OPTIONS) as client:  # we retry ourselves
                client.connection.send_command(*command)
                if not client.connection.can_read(timeout):
                    raise redis.TimeoutError(f"no answer from {node}")
                return client.connection.read_response()
        except redis.RedisError as error:
            failure = error
            if not is_retryable(error):
                break
    raise failure


def acquire(holder):
    """Waits for a permit and returns its fencing token."""
    end, warned = time.monotonic() + WAIT, False
    while True:
        left = max(end - time.monotonic(), 0)
        try:
            grant = send(
                "SEM.ACQUIRE", KEY, "HOLDER", holder, "CAPACITY", CAPACITY, "LEASE", LEASE * 1000,
                "WAIT", int(left * 1000), timeout=left + 5)  # the timeout must be longer than the wait
            if grant is None:
                sys.exit("timed out waiting for a permit")
            renew(holder, grant[1])  # the age of the grant is unknown
            return grant[1]
        except redis.RedisError as error:
            if time.monotonic() >= end or not is_retryable(error):
                sys.exit(f"no permit: {error}")
            if not warned:
                log(f"server unavailable, retrying for {WAIT} s: {error}")
            warned = True
        time.sleep(0.5)


def renew(holder, token):
    """Renews the lease and schedules an exit shortly before it expires."""
    sent_at = time.monotonic()
    lease = send("SEM.RENEW", KEY, holder, "TOKEN", token) / 1000
    if lease == 0 and not FINISHED.is_set():
        log("permit lost")
    left = sent_at + lease - LEASE / 10 - time.monotonic()
    signal.setitimer(signal.ITIMER_REAL, max(left, 0.001))  # SIGALRM kills the process even if it is busy


def keep_alive(holder, token):
    """Renews every third of the lease, or every second after a failure."""
    pause = LEASE / 3
    while not FINISHED.wait(pause):
        try:
            renew(holder, token)
            pause = LEASE / 3
        except redis.RedisError as error:
            if pause != 1:
                log("renewal failed, retrying:", error)
            pause = 1


def release(holder, token):
    """Leaves the queue and releases the permit. If that fails, the lease expires."""
    try:
        send("SEM.CANCEL", KEY, holder, timeout=1.5)
        send("SEM.RELEASE", KEY, holder, timeout=1.5)
    except redis.RedisError as error:
        if token:
            log(f"release failed, the lease expires within {LEASE} s: {error}")


def main():
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda number, _: sys.exit(128 + number))  # runs the finally block
    holder = f"{socket.gethostname()}-{uuid.uuid4()}"  # unique to this run
    token = None
    try:
        token = acquire(holder)
        threading.Thread(target=keep_alive, args=(holder, token), daemon=True).start()
        work()
    finally:
        FINISHED.set()
        for number in signal.SIGALRM, signal.SIGINT, signal.SIGTERM:
            signal.signal(number, signal.SIG_IGN)  # cleanup takes at most two seconds
        cleanup = threading.Thread(target=release, args=(holder, token), daemon=True)
        cleanup.start()
        cleanup.join(2)  # even if a server hangs


if __name__ == "__main__":
    main()
