"""Signals, exit and fork."""

import signal
import subprocess

from conftest import eventually


def test_keyboard_interrupt_leaves_the_queue_before_exit(script, client, sem):
    code = """
        import signal
        def interrupt_once(*_):
            signal.signal(signal.SIGINT, signal.SIG_IGN)
            raise KeyboardInterrupt
        signal.signal(signal.SIGINT, interrupt_once)
        try:
            with semserver.permit(NAME):
                sys.exit("got a permit")
        except KeyboardInterrupt:
            with semserver.Client() as observer:  # the exit would end the wait too
                while observer.info(NAME).waiters > 0:
                    time.sleep(0.01)
    """

    # CPython does not wake up for a signal that arrives just before it blocks on a lock.
    def exits_on_interrupt():
        process.send_signal(signal.SIGINT)
        return process.wait(1) is not None

    with client.permit(sem.name):
        with script(code) as process:
            sem.expect(holders=1, waiters=1)
            eventually(exits_on_interrupt, ignore=subprocess.TimeoutExpired)
        assert sem.state() == (1, 0)


def test_exit_finishes_a_release(run_script, sem):
    code = """
        async def main():
            async with semserver.permit(NAME):
                asyncio.current_task().cancel()  # interrupts the wait for the release
        try:
            asyncio.run(main())
        except asyncio.CancelledError:
            pass
    """
    run_script(code)
    assert sem.state() == (0, 0)


def test_exit_leaves_a_held_permit_to_expire(run_script, sem):
    run_script("permit = semserver.Client().acquire(NAME)")
    assert sem.state() == (1, 0)


def test_thread_can_connect_after_the_main_thread_ends(run_script, sem):
    code = """
        permit = semserver.Client().acquire(NAME)
        threading.Thread(target=lambda: (threading.main_thread().join(), permit.release())).start()
    """
    run_script(code)
    assert sem.state() == (0, 0)


def test_forked_child_works_and_leaves_the_parent_alone(run_script, sem):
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
    run_script(code)
    assert sem.state() == (0, 0)
    assert sem.send("SEM.INFO")["renewals"] == 0  # a broken connection would cause a replayed grant and a renewal


def test_forked_child_does_not_keep_the_waits_of_a_dead_parent(script, client, sem):
    code = """
        client = semserver.Client()
        threading.Thread(target=client.acquire, args=[NAME], daemon=True).start()
        while client.info(NAME).waiters == 0:
            time.sleep(0.01)
        if os.fork() == 0:
            sys.stdin.read()  # until the test ends
        os._exit(0)
    """
    with client.permit(sem.name), script(code) as process:
        process.wait(30)
        sem.expect(holders=1, waiters=0)


def test_exit_handler_can_acquire_and_release(run_script, sem):
    first = "import atexit; atexit.register(lambda: (permit.release(), client.acquire(NAME).release()))"
    code = """
        client = semserver.Client()
        permit = client.acquire(NAME)
    """
    run_script(code, first)  # registered before the library's own handler, so it runs after that
    assert sem.send("SEM.INFO")["releases"] == 2


def test_finalizer_does_not_hold_up_the_exit(run_script):
    code = """
        class Job:
            def __init__(self):
                self.client = semserver.Client(retry_timeout=600)
                self.permit = self.client.acquire(NAME)
            def __del__(self):  # runs when the background thread no longer does
                self.permit.release()
                self.client.close()
        job = Job()
    """
    run_script(code)


def test_signal_handler_can_interrupt_the_library_anywhere(run_script, sem):
    code = """
        import signal
        client = semserver.Client()
        client.create(NAME + "-handler", 1)
        permit = client.acquire(NAME)
        handled = 0

        def handle(*_):
            global handled
            permit.release()
            client.acquire(NAME + "-handler").release()
            handled += 1

        def signal_at_each_line(frame, event, arg):
            if os.path.dirname(frame.f_code.co_filename) != os.path.dirname(semserver.__file__):
                return None
            signal.raise_signal(signal.SIGUSR1)
            return signal_at_each_line

        signal.signal(signal.SIGUSR1, handle)
        sys.settrace(signal_at_each_line)
        permit.release()
        client.acquire(NAME).release()
        sys.settrace(None)
        assert handled > 100, handled
    """
    run_script(code)
    assert sem.state() == (0, 0)
