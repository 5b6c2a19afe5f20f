"""`permit()` as a decorator."""

import asyncio
import functools
import inspect
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager

import pytest

from semserver import PermitLostError


def revoke(client, sem):
    [grant] = client.holders(sem.name)
    sem.send("SEM.RELEASE", grant.holder)


def decorator(convert):
    """Return a decorator that applies `convert` to the result of a function."""
    return lambda function: functools.wraps(function)(lambda: convert(function()))


pass_on = decorator(lambda result: result)  # as tenacity's retry does


def items():
    yield 1


async def async_items():
    yield 1


def test_each_call_of_a_function_holds_a_permit(client, sem):
    @client.permit(sem.name)
    def job(number: int):
        """Documented."""
        return number, sem.state()[0]

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(job, range(8))) == [(number, 1) for number in range(8)]
    assert sem.state() == (0, 0)
    assert (job.__doc__, str(inspect.signature(job))) == ("Documented.", "(number: int)")


def test_bad_option_is_rejected_before_the_first_call(client):
    with pytest.raises(ValueError, match="wait"):
        client.permit("api", wait=-1)


def test_default_client_reads_the_environment_at_the_first_call(run_script):
    code = """
        address = os.environ["SEMSERVER_ADDR"]
        os.environ["SEMSERVER_ADDR"] = "not an address"
        job = semserver.permit(NAME)(lambda: None)
        os.environ["SEMSERVER_ADDR"] = address
        job()
    """
    run_script(code)


@pytest.mark.parametrize("ending", ["", "[0]"], ids=["returns", "raises"])
def test_interrupt_in_the_last_operator_releases_the_permit(run_script, sem, ending):
    code = f"""
        import _thread, signal
        signal.signal(signal.SIGINT, signal.default_int_handler)

        class Matrix:
            # Like numpy's operator, this is C code that returns with the signal still pending.
            __matmul__ = staticmethod(_thread.interrupt_main)

        @semserver.permit(NAME)
        def job():
            return (Matrix() @ signal.SIGINT){ending}

        try:
            job()
            sys.exit("not interrupted")
        except KeyboardInterrupt:
            pass
    """
    run_script(code)
    assert sem.state() == (0, 0)


def test_function_of_the_main_script_survives_pickling(run_script):
    code = """
        import cloudpickle  # what Dask and joblib use; it copies such a function, including its decorator

        @semserver.permit(NAME)
        def job():
            with semserver.Client() as client:
                return len(list(client.holders(NAME)))

        copy = cloudpickle.loads(cloudpickle.dumps(job))
        assert copy is not job
        assert copy() == 1
    """
    run_script(code)


def test_function_that_hides_a_coroutine_is_rejected(client, sem):
    job = client.permit(sem.name)(lambda: asyncio.sleep(0))
    with pytest.raises(TypeError, match="coroutine"):
        job()


@pytest.mark.parametrize(
    "hidden",
    [pass_on(items), pass_on(async_items), contextmanager(items), asynccontextmanager(async_items)],
    ids=["sync", "async", "contextmanager", "asynccontextmanager"],
)
def test_generator_that_another_decorator_hides_is_rejected(client, sem, hidden):
    job = client.permit(sem.name)(hidden)
    with pytest.raises(TypeError, match="below its other decorators"):
        job()
    assert sem.state() == (0, 0)


def test_another_decorator_may_run_the_generator_to_its_end(client, sem):
    def states():
        yield sem.state()

    def replay(generator):
        collected = list(generator)
        return (item for item in collected)

    permit = client.permit(sem.name)
    assert permit(decorator(list)(states))() == [(1, 0)]
    assert list(permit(decorator(replay)(states))()) == [(1, 0)]
    with permit(decorator(contextmanager(replay))(states))() as state:
        assert state == (1, 0)


def test_function_may_return_the_generator_of_another(client, sem):
    job = client.permit(sem.name)(lambda: items())
    assert list(job()) == [1]


def test_generator_holds_its_permit_while_it_runs(client, sem):
    @client.permit(sem.name)
    def echo():
        return (yield "ready")

    generator = echo()
    assert sem.state() == (0, 0)
    assert next(generator) == "ready"
    assert sem.state() == (1, 0)
    with pytest.raises(StopIteration, match="reply"):
        generator.send("reply")
    assert sem.state() == (0, 0)

    abandoned = echo()
    next(abandoned)
    abandoned.close()
    sem.expect(holders=0, waiters=0)


@pytest.mark.anyio
async def test_loss_cancels_a_coroutine(client, sem):
    @client.permit(sem.name, lease=1.5)
    async def job():
        revoke(client, sem)
        await asyncio.sleep(30)
        pytest.fail("the coroutine was not canceled")

    assert inspect.iscoroutinefunction(job)
    with pytest.raises(PermitLostError):
        await job()


@pytest.mark.anyio
async def test_async_generator_holds_its_permit_while_it_runs(client, sem):
    @client.permit(sem.name)
    async def echo():
        yield (yield "ready")

    generator = echo()
    assert await anext(generator) == "ready"
    assert await generator.asend("reply") == "reply"
    assert sem.state() == (1, 0)
    await generator.aclose()
    assert sem.state() == (0, 0)


@pytest.mark.anyio
async def test_async_generator_receives_exceptions(client, sem):
    @asynccontextmanager
    @client.permit(sem.name)
    async def translating():
        try:
            yield
        except KeyError as error:
            raise ValueError(sem.state()) from error

    with pytest.raises(ValueError, match=r"\(1, 0\)"):
        async with translating():
            raise KeyError
    assert sem.state() == (0, 0)


@pytest.mark.anyio
async def test_loss_cancels_a_step_of_an_async_generator(client, sem):
    @client.permit(sem.name, lease=1.5)
    async def stream():
        revoke(client, sem)
        await asyncio.sleep(30)
        yield

    with pytest.raises(PermitLostError):
        await anext(stream())


@pytest.mark.anyio
async def test_loss_does_not_cancel_the_consumer_of_an_async_generator(client, sem):
    @client.permit(sem.name, lease=1)
    async def stream():
        yield 1
        yield 2

    generator = stream()
    await anext(generator)
    revoke(client, sem)
    await asyncio.sleep(1.1)  # outlasts the lease
    with pytest.raises(PermitLostError):
        await anext(generator)
