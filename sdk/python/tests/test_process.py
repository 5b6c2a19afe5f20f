import os
import signal
import subprocess
import sys
import textwrap
from contextlib import contextmanager

import pytest


@pytest.fixture
def script(port, sem):
    """Runs code in a new interpreter, which must succeed and print nothing."""

    @contextmanager
    def run(code):
        code = f"import asyncio, gc, os, sys, threading, semserver\nNAME = {sem.name!r}\n{textwrap.dedent(code)}"
        command = [sys.executable, "-W", "default::ResourceWarning", "-W", "ignore:This process", "-c", code]
        env = {**os.environ, "SEMSERVER_ADDR": f"localhost:{port}"}
        with subprocess.Popen(command, env=env, stderr=subprocess.PIPE, text=True) as process:
            try:
                yield process
                assert process.communicate(timeout=30)[1] == ""
                assert process.returncode == 0
            finally:
                process.kill()

    return run


def test_keyboard_interrupt_leaves_the_queue_before_exit(script, client, sem):
    code = """
        import signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        try:
            with semserver.permit(NAME):
                sys.exit("got a permit")
        except KeyboardInterrupt:
            pass
    """
    with client.permit(sem.name):
        with script(code) as process:
            sem.expect(holders=1, waiters=1)
            process.send_signal(signal.SIGINT)
        assert sem.state() == (1, 0)


def test_exit_finishes_a_release(script, sem):
    code = """
        async def main():
            async with semserver.permit(NAME):
                asyncio.current_task().cancel()  # interrupts the wait for the release
        try:
            asyncio.run(main())
        except asyncio.CancelledError:
            pass
    """
    with script(code) as process:
        process.wait(30)
    assert sem.state() == (0, 0)


def test_exit_leaves_a_held_permit_to_expire(script, sem):
    with script("semserver.Client().acquire(NAME); gc.collect()") as process:
        process.wait(30)
    assert sem.state() == (1, 0)


def test_thread_can_connect_after_the_main_thread_ends(script, sem):
    code = """
        permit = semserver.Client().acquire(NAME)
        threading.Thread(target=lambda: (threading.main_thread().join(), permit.release())).start()
    """
    with script(code) as process:
        process.wait(30)
    assert sem.state() == (0, 0)


def test_forked_child_works_and_leaves_the_parent_alone(script, sem):
    code = """
        client = semserver.Client(retry_timeout=0)
        with client.permit(NAME):
            if os.fork() == 0:
                async def main():
                    async with client, client.permit(NAME + "-child", capacity=1):
                        gc.collect()
                sys.exit(asyncio.run(main()))
            assert os.wait()[1] == 0
        client.acquire(NAME, wait=0).release()
    """
    with script(code) as process:
        process.wait(30)
    assert sem.state() == (0, 0)
    assert sem.send("SEM.INFO")["renewals"] == 0  # a broken connection would cause a replayed grant and a renewal
