import asyncio
import queue
import resource
import socket
from contextlib import suppress

import pytest

from semserver import Client, NoPermitError, PermitLostError, SemserverError, ServerError, UnavailableError
from semserver._address import Address
from semserver._errors import may_fail_open
from semserver._resp import ErrorReply, IncompleteReplyError, parse
from semserver._server import Server

pytestmark = pytest.mark.anyio


class Proxy:
    """Forwards connections to the server. A test can refuse new ones, delay traffic, and hold back replies."""

    def __init__(self, port):
        self.port = port
        self.accepting = True
        self.refused = 0
        self.connections = 0
        self.delay = 0
        self.requests = bytearray()  # all that clients have sent
        self.replies = asyncio.Lock()

    async def serve(self, reader, writer):
        self.connections += 1
        if self.accepting:
            upstream_reader, upstream_writer = await asyncio.open_connection("127.0.0.1", self.port)
            await asyncio.gather(
                self.copy(reader, upstream_writer, asyncio.Lock(), self.requests),
                self.copy(upstream_reader, writer, self.replies, bytearray()),
            )
        else:
            self.refused += 1
        writer.close()
        self.connections -= 1

    async def copy(self, reader, writer, gate, record):
        with suppress(ConnectionError):
            while data := await reader.read(65536):
                record += data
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
        proxy.listen_port = server.sockets[0].getsockname()[1]
        proxy.address = f"127.0.0.1:{proxy.listen_port}"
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


async def test_waits_share_the_connection_and_keep_their_order(client, proxy, sem):
    order = []

    async def job(number):
        async with client.permit(sem.name):
            order.append(number)

    async with client.permit(sem.name):
        jobs = asyncio.gather(*map(job, range(300)))
        await until(lambda: sem.state() == (1, 300))
        assert proxy.connections == 1
    await jobs
    assert order == list(range(300))


async def test_request_that_is_canceled_before_it_is_sent_sends_nothing(client, proxy, sem):
    await client.ainfo(sem.name)
    async with client.permit(sem.name), proxy.replies:
        tasks = [asyncio.create_task(client.aacquire(sem.name)) for _ in range(200)]
        await until(lambda: sem.state() == (1, 128))
        for task in reversed(tasks):
            task.cancel()
        await asyncio.wait(tasks)
    await client.aclose()
    assert proxy.requests.count(b"SEM.ACQUIRE") == 1 + 128
    assert proxy.requests.count(b"SEM.CANCEL") == 128


@pytest.mark.parametrize("wait", [0, 0.2])
async def test_grants_that_arrive_expired_do_not_extend_the_wait(client, proxy, sem, wait):
    proxy.delay = 0.125
    with pytest.raises(NoPermitError):
        await client.aacquire(sem.name, lease=0.2, wait=wait)
    assert sem.send("SEM.INFO")["grants_immediate"] == 1


async def test_loss_in_an_outage_says_that_the_work_may_go_on(client, proxy, sem):
    losses = queue.Queue()
    async with client.permit(sem.name, lease=1.5, fail_open=True) as permit:
        permit.on_lost(losses.put)
        async with proxy.replies:
            loss = await asyncio.to_thread(losses.get, timeout=30)
    assert loss.failed_open


def resolve_to(monkeypatch, *ports):
    """Make every name resolve to these ports of 127.0.0.1, which stand for several IP addresses."""
    rows = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *args, **kwargs: rows)


async def test_name_is_tried_address_by_address(monkeypatch, proxy, port, sem):
    resolve_to(monkeypatch, 1, proxy.listen_port, port)
    async with Client("sem.example", retry_timeout=0) as client:
        await client.ainfo(sem.name)
        assert proxy.connections == 1

        async with proxy.replies:
            await client.ainfo(sem.name)
        assert proxy.requests.count(b"SEM.INFO") == 2  # the retry went to the next address


async def test_socket_has_keepalive_and_no_delay(client, proxy, sem):
    await client.ainfo(sem.name)
    sock = client._engine.get().failover.connection._transport.get_extra_info("socket")
    assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
    assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


async def test_error_does_not_show_a_password_that_the_peer_quotes():
    async def quote(reader, writer):
        request = await reader.read(1000)
        writer.write(b"-ERR unknown command, with args: " + request.replace(b"\r\n", b" ") + b"\r\n")
        writer.close()

    async with await asyncio.start_server(quote, "127.0.0.1") as server:
        address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with Client(address, password="hunter2") as client:
            with pytest.raises(SemserverError, match="semserver's protocol") as caught:
                await client.aacquire("api", fail_open=True)
    assert "hunter2" not in str(caught.value)


async def test_password_that_cannot_be_sent_is_an_error(port):
    async with Client(f"127.0.0.1:{port}", password="\ud800") as client, asyncio.timeout(30):
        with pytest.raises(SemserverError, match="login"):
            await client.aacquire("api", fail_open=True)


async def test_argument_that_would_break_the_connection_is_rejected(client, sem):
    with pytest.raises(ValueError, match="group is too long"):
        await client.aacquire(sem.name, group="x" * 2**20)


def test_reply_can_be_split_anywhere():
    data = b"*4\r\n:-1\r\n$4\r\na\r\nb\r\n*-1\r\n*2\r\n+OK\r\n-ERR no\r\n"
    for length in range(len(data)):
        with pytest.raises(IncompleteReplyError):
            parse(data[:length], 0)
    assert parse(data + b":1", 0) == ([-1, "a\r\nb", None, ["OK", ErrorReply("ERR no")]], len(data))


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


async def test_restart_of_a_rejecting_server_does_not_fail_open(proxy, sem):
    async with Client(proxy.address, username="nobody", password="wrong", retry_timeout=0) as client:
        with pytest.raises(ServerError, match="WRONGPASS"):
            await client.aacquire(sem.name)

        proxy.accepting = False
        await until(lambda: proxy.refused > 0)
        with pytest.raises(ServerError, match="WRONGPASS"):
            await client.aacquire(sem.name, fail_open=True)


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost"])
async def test_running_out_of_file_descriptors_is_no_outage(host):
    server = Server(Address(host, 1), None, None)
    with pytest.raises(UnavailableError) as refused:
        await server.connect()
    assert may_fail_open(refused.value)

    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        with pytest.raises(UnavailableError) as exhausted:
            await server.connect()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert not may_fail_open(exhausted.value)


def crash(*_):
    raise RuntimeError("injected")


# nest_asyncio breaks asyncio.timeout in this way.
@pytest.mark.parametrize(
    "target", ["asyncio.timeout", "semserver._failover.Failover._check_health", "semserver._address.Login.reload"]
)
async def test_crash_in_the_background_ends_waiting_and_later_calls(port, sem, monkeypatch, target):
    sem.send("SEM.ACQUIRE")
    async with asyncio.timeout(30), Client(f"127.0.0.1:{port}", password="any") as client:
        monkeypatch.setattr(target, crash)
        for _ in range(2):
            with pytest.raises(SemserverError, match="injected") as caught:
                await client.aacquire(sem.name, fail_open=True)
            assert not may_fail_open(caught.value)


async def test_crash_in_a_renewal_loses_the_permit(client, sem, monkeypatch):
    monkeypatch.setattr("semserver._holder.Holder._renew", crash)
    with pytest.raises(PermitLostError, match="injected"):
        async with client.permit(sem.name, lease=6, fail_open=True):
            await asyncio.sleep(30)
