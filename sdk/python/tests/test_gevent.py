"""gevent's monkey patches. Each test runs in its own interpreter, because they cannot be undone."""

import pytest

PATCH = "import gevent.monkey; gevent.monkey.patch_all()"


@pytest.mark.parametrize("first", [PATCH, f"import semserver; {PATCH}"], ids=["patch-first", "import-first"])
def test_django_orm_works_with_permits(run_script, first, tmp_path):
    code = f"""
        import django, gevent
        from django.conf import settings
        from django.core.management import call_command

        database = {{"ENGINE": "django.db.backends.sqlite3", "NAME": {str(tmp_path / "db")!r}}}
        settings.configure(DATABASES={{"default": database}}, INSTALLED_APPS=["django.contrib.contenttypes"])
        django.setup()
        call_command("migrate", verbosity=0)
        from django.contrib.contenttypes.models import ContentType

        @semserver.permit(NAME)
        def view():
            gevent.sleep(0.001)
            count = ContentType.objects.count()
            django.db.connection.close()
            return count

        requests = gevent.joinall([gevent.spawn(view) for _ in range(20)], raise_error=True)
        assert [request.value for request in requests] == [1] * 20
        assert ContentType.objects.count() == 1
        asyncio.run(asyncio.sleep(0))
    """
    # gevent warns if ssl was imported before the patches.
    run_script(code, f"import warnings; warnings.filterwarnings('ignore', 'Monkey-patching ssl'); {first}")


def test_other_greenlets_run_while_one_waits(run_script, sem):
    code = """
        client = semserver.Client()
        permit = client.acquire(NAME)
        waiters = [gevent.spawn(lambda: client.acquire(NAME).release()) for _ in range(200)]
        while client.info(NAME).waiters < 200:
            gevent.sleep(0.01)
        permit.release()
        gevent.joinall(waiters, raise_error=True)
    """
    run_script(code, PATCH)
    assert sem.send("SEM.INFO")["releases"] == 201


def test_timeout_leaves_the_queue(run_script, client, sem):
    code = """
        client = semserver.Client()
        client.info(NAME)
        with gevent.Timeout(0.3, False):
            client.acquire(NAME)
            sys.exit("got a permit")
        while client.info(NAME).waiters > 0:
            gevent.sleep(0.01)
    """
    with client.permit(sem.name):
        run_script(code, PATCH)


def test_greenlet_that_never_yields_does_not_stop_renewals(run_script):
    code = """
        with semserver.permit(NAME, lease=2):
            gevent.monkey.get_original("time", "sleep")(2.2)
    """
    run_script(code, PATCH)


def test_loss_callback_can_kill_a_greenlet(run_script, sem):
    code = """
        client = semserver.Client()
        client.resize(NAME, 1, max_hold=1)

        def job():
            with client.permit(NAME) as permit:
                greenlet = gevent.getcurrent()
                permit.on_lost(lambda error: greenlet.kill())
                gevent.sleep(600)

        assert isinstance(gevent.spawn(job).get(), gevent.GreenletExit)
    """
    run_script(code, PATCH)


def test_hub_can_release(run_script):
    code = """
        client = semserver.Client()
        gevent.get_hub().loop.run_callback(client.acquire(NAME).release)  # as a signal handler or a finalizer would
        client.acquire(NAME).release()
    """
    run_script(code, PATCH)


def test_forked_child_works(run_script, sem):
    code = """
        client = semserver.Client()
        with client.permit(NAME):
            child = os.fork()
            if child == 0:
                client.acquire(NAME + "-child", capacity=1).release()
                os._exit(0)
            assert os.waitpid(child, 0)[1] == 0
    """
    run_script(code, PATCH)
    assert sem.state() == (0, 0)
