"""The processes under test: semserver, the stub provider and LiteLLM replicas."""

import contextlib
import faulthandler
import gc
import http.client
import json
import multiprocessing
import os
import shutil
import socket
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import redis
import yaml

EXAMPLE = Path(__file__).parents[1]
SEMSERVER = os.environ.get("SEMSERVER_BIN", EXAMPLE.parents[1] / "bin/semserver")
TIMEOUT = 60

# Importing LiteLLM takes many seconds, so import it once and fork the replicas.
os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"
forkserver = multiprocessing.get_context("forkserver")
forkserver.set_forkserver_preload(
    [
        "litellm.proxy.proxy_server",
        "litellm.proxy.guardrails.guardrail_registry",
        "litellm.proxy.pass_through_endpoints.llm_passthrough_endpoints",
        "litellm.litellm_core_utils.default_encoding",
        "openai.resources",
    ]
)


def wait_for(get, want, timeout=TIMEOUT):
    deadline = time.monotonic() + timeout
    while True:
        try:
            got = get()
        except (OSError, redis.RedisError) as error:
            got = error
        if got == want:
            return
        assert time.monotonic() < deadline, f"got {got!r}, want {want!r}"
        time.sleep(0.02)


def fetch(port, path, method="GET"):
    with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{port}{path}", method=method)) as response:
        return json.load(response)


def run_replica(config, port, semserver_port):
    from litellm import run_server  # noqa: PLC0415 (only the replicas load LiteLLM)

    faulthandler.enable(2)
    gc.freeze()  # Garbage collection would copy the memory that the replicas share.
    log = os.open(config.with_name(f"replica-{port}.log"), os.O_WRONLY | os.O_CREAT)
    os.dup2(log, 1)
    os.dup2(log, 2)
    os.environ.update(SEMSERVER_ADDR=f"127.0.0.1:{semserver_port}", LITELLM_MASTER_KEY="sk-" + os.urandom(16).hex())
    run_server(["--config", str(config), "--host", "127.0.0.1", "--port", str(port)])


def make_config(provider_port):
    """Extend the example's configuration with variants of its model."""
    config = yaml.safe_load((EXAMPLE / "config.yaml").read_text().replace(":4100", f":{provider_port}"))
    chat = config["model_list"][0]

    def variant(model, params=None, **options):
        return {
            "model_name": model,
            "litellm_params": chat["litellm_params"] | (params or {}),
            "model_info": {"semaphore": chat["model_info"]["semaphore"] | {"name": model + ":{key}"} | options},
        }

    single = {"name": "single:{key}", "capacity": 1, "wait": 0.2}
    claude = {"model": "anthropic/claude-sonnet-4-5", "api_base": f"http://127.0.0.1:{provider_port}"}
    config["model_list"] += [
        variant("claude", claude),
        variant("metered", name="metered", tpm=1_000_000, wait=0.2),
        variant("metered-claude", claude, name="metered", tpm=1_000_000),
        variant("tiny", rpm=60, tpm=100),
        variant("single", {"model": "openai/a"}, **single),
        variant("single", {"model": "openai/b"}, **single),  # Cooldowns need two deployments.
        variant("any/*", {"model": "openai/*"}, **single),
        variant("shared", name="provider", group="{key}", capacity=1),
        variant("short-lease", lease=6),
        variant("fail-open", fail_open=True),
        variant("bounded", fail_open=True, fail_open_limit=1, lease=3, wait=0.2),
        variant("typo", capcity=1),
        variant("no-capacity", capacity=None),
        variant("broken", {"api_base": "http://127.0.0.1:1"}),
    ]
    config["router_settings"] = {"model_group_alias": {"alias": "single"}}
    config["general_settings"]["custom_auth"] = "hooks.authenticate"
    guardrail = {"guardrail": "hooks.Guardrail", "mode": ["during_call", "post_call"]}
    config["guardrails"] = [{"guardrail_name": "test", "litellm_params": guardrail}]
    return config


class Fleet(contextlib.ExitStack):
    """Starts processes, and kills them on exit. Their logs are in `directory`."""

    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.semserver_port, self.provider_port = self.reserve_port(), self.reserve_port()
        self.redis = redis.Redis("127.0.0.1", self.semserver_port, protocol=3, decode_responses=True)
        self.connections = []

    def start(self):
        shutil.copy(EXAMPLE / "semserver_limit.py", self.directory)
        shutil.copy(EXAMPLE / "tests/hooks.py", self.directory)
        self.start_semserver()
        self.spawn(sys.executable, EXAMPLE / "provider.py", str(self.provider_port))
        wait_for(lambda: self.stats()["active"], 0)
        self.ports = list(self.start_replicas(4, make_config(self.provider_port)))

    def reserve_port(self):
        """Return a port that a server can bind, and that the kernel gives to nobody else."""
        reservation = self.enter_context(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        return reservation.getsockname()[1]

    def spawn(self, *command):
        with open(self.directory / "servers.log", "a") as log:
            process = self.enter_context(subprocess.Popen(command, cwd=self.directory, stdout=log, stderr=log))
        self.callback(process.kill)
        return process

    def start_semserver(self):
        # The lease outlasts the tests, so that expiry cannot hide a leak.
        listen = f"--listen=127.0.0.1:{self.semserver_port}"
        self.semserver = self.spawn(SEMSERVER, listen, "--http=", "--default-lease=1h")
        wait_for(lambda: self.sem("PING"), "PONG")

    def start_replicas(self, count, config):
        """Start LiteLLM proxies, and return their processes by port."""
        replicas = {}
        for _ in range(count):
            port = self.reserve_port()
            path = self.directory / f"replica-{port}.yaml"
            path.write_text(yaml.safe_dump(config))
            replicas[port] = process = forkserver.Process(target=run_replica, args=(path, port, self.semserver_port))
            process.start()
            self.callback(process.join)
            self.callback(process.kill)
        wait_for(lambda: all(fetch(port, "/health/liveliness") for port in replicas), True, timeout=300)
        return replicas

    def sem(self, command, *args):
        return self.redis.execute_command(f"SEM.{command}", *args)

    def names(self, pattern="*"):
        return sorted(self.sem("SCAN", 0, "MATCH", pattern)[1])

    def total(self, field):
        return sum(self.sem("INFO", name)[field] for name in self.names())

    def stats(self, method="GET"):
        return fetch(self.provider_port, "/stats", method)

    def expect(self, calls=0, permits=0, waiters=0):
        """Wait for these numbers of open provider calls, held permits and waiters."""
        wait_for(
            lambda: {
                "calls": self.stats()["active"],
                "permits": self.total("in_use"),
                "waiters": self.total("waiters"),
            },
            {"calls": calls, "permits": permits, "waiters": waiters},
        )

    def send(self, prompt, api="chat/completions", key="secret-a", port=None, **body):
        """Send a request, by default to the next replica, and return its connection."""
        port = port or self.ports[len(self.connections) % len(self.ports)]
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=2 * TIMEOUT)
        self.connections.append(connection)
        defaults = {"model": "claude", "max_tokens": 9} if api == "messages" else {"model": "chat"}
        defaults["input" if api == "responses" else "messages"] = [{"role": "user", "content": prompt}]
        headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json"}
        connection.request("POST", f"/v1/{api}", json.dumps(defaults | body), headers)
        return connection

    def call(self, prompt, **options):
        """Send a request, and return the status and the text of its response."""
        response = self.send(prompt, **options).getresponse()
        return response.status, response.read().decode()

    def disconnect(self):
        while self.connections:
            self.connections.pop().close()
