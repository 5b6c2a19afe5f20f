import asyncio
from contextlib import suppress

import pytest

from semserver import Client, NoPermitError, ServerError

pytestmark = pytest.mark.anyio


class Proxy:
    """Forwards connections to the server. A test can refuse new ones, delay traffic, and hold back replies."""

    def __init__(self, port):
        self.port, self.accepting, self.connections, self.delay = port, True, 0, 0
        self.replies = asyncio.Lock()

    async def serve(self, reader, writer):
        self.connections += 1
        if self.accepting:
            upstream_reader, upstream_writer = await asyncio.open_connection("127.0.0.1", self.port)
            await asyncio.gather(
                self.copy(reader, upstream_writer, asyncio.Lock()), self.copy(upstream_reader, writer, self.replies)
            )
        writer.close()
        self.connections -= 1

    async def copy(self, reader, writer, gate):
        with suppress(ConnectionError):
            while data := await reader.read(65536):
                await asyncio.sleep(self.delay)
                async with gate:
                    writer.write(data)
        writer.close()


async def until(condition):
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.01)


@pytest.fixture
async def proxy(port):
    proxy = Proxy(port)
    async with await asyncio.start_server(proxy.serve, "127.0.0.1") as server:
        proxy.address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        yield proxy
        await until(lambda: proxy.connections == 0)


@pytest.fixture
async def client(proxy):
    async with Client(proxy.address) as client:
        yield client


async def test_short_commands_are_pipelined(client, proxy, sem):
    sem.send("SEM.RESIZE", 50)
    permits = await asyncio.gather(*(client.aacquire(sem.name, wait=0) for _ in range(50)))
    async with proxy.replies:
        releases = asyncio.gather(*(permit.arelease() for permit in permits))
        await until(lambda: sem.state() == (0, 0))
    await releases
    assert proxy.connections == 1


async def test_refused_connections_neither_lose_permits_nor_fail_open(client, proxy, sem):
    async with client.permit(sem.name, lease=3, wait=0):
        proxy.accepting = False
        with pytest.raises(NoPermitError):
            await client.aacquire(sem.name, wait=0.2, fail_open=True)
        await until(lambda: sem.send("SEM.INFO")["renewals"] > 0)
    assert sem.state() == (0, 0)


@pytest.mark.parametrize("wait", [0, 0.2])
async def test_grants_that_arrive_expired_do_not_extend_the_wait(client, proxy, sem, wait):
    proxy.delay = 0.125
    with pytest.raises(NoPermitError):
        await client.aacquire(sem.name, lease=0.2, wait=wait)
    assert sem.send("SEM.INFO")["grants_immediate"] == 1


async def test_grant_is_not_renewed_behind_another_wait(client, sem):
    sem.send("SEM.RESIZE", 2)
    first, second = await client.aacquire(sem.name), await client.aacquire(sem.name)
    waiter = asyncio.create_task(client.aacquire(sem.name, lease=2))
    await until(lambda: sem.state() == (2, 1))
    await asyncio.sleep(0.3)  # after a tenth of the lease, a grant needs a renewal

    # Another request takes the waiter's connection as soon as the grant has arrived.
    server = client._get_failover()._servers[0]
    [connection] = [connection for connection in server._waiting if connection.pending]
    [(grant, _)] = connection.pending
    grant.add_done_callback(lambda _: connection.call("SEM.ACQUIRE", sem.name, "WAIT", 60_000).cancel())
    await first.arelease()
    async with await asyncio.wait_for(waiter, 5), second:
        pass


async def test_idle_connection_is_closed(client, proxy, sem, monkeypatch):
    monkeypatch.setattr("semserver._connection.IDLE_TIMEOUT", 0.1)
    async with client.permit(sem.name):
        await until(lambda: proxy.connections == 0)


async def test_one_rejecting_server_does_not_end_a_failover(proxy, port, sem):
    proxy.accepting = False
    async with Client(proxy.address, f"redis://nobody:wrong@127.0.0.1:{port}") as client:
        asyncio.get_running_loop().call_later(0.3, setattr, proxy, "accepting", True)
        async with client.permit(sem.name) as permit:
            assert permit.granted


async def test_one_rejecting_server_prevents_failing_open(port, sem):
    async with Client(f"127.0.0.1:1, redis://nobody:wrong@127.0.0.1:{port}", retry_timeout=0) as client:
        with pytest.raises(ServerError, match="WRONGPASS"):
            await client.aacquire(sem.name, fail_open=True)
