"""semserver.testing. The guide "Test your code" has further tests, which `make test-docs` runs."""

import os

import pytest
from conftest import accepts_connections, port_of

import semserver
from semserver.testing import TestServer


@semserver.permit("api", capacity=1)
def holders(server):
    return server.client.info("api").holders


def test_decorator_and_new_clients_follow_each_server(monkeypatch):
    monkeypatch.setenv("SEMSERVER_ADDR", "production")
    monkeypatch.setenv("SEMSERVER_USER", "app")
    monkeypatch.setenv("SEMSERVER_PASSWORD_FILE", "/missing")  # the server would read it too

    with TestServer() as outer:
        with TestServer() as inner, semserver.Client() as client:
            assert holders(inner) == 1
            assert client.info("api").holders == 0
        assert holders(outer) == 1

    assert not accepts_connections(port_of(outer.address))
    assert (os.environ["SEMSERVER_ADDR"], os.environ["SEMSERVER_USER"]) == ("production", "app")


def test_refusal_ends_an_unlimited_wait_and_lasts_until_the_reset():
    with TestServer() as server:
        assert holders(server) == 1
        server.refuse("api")
        for _ in range(2):
            with pytest.raises(semserver.NoPermitError) as refusal:
                holders(server)
            assert refusal.value.wait_reason == "capacity"

        server.reset()
        assert holders(server) == 1


def test_reset_deletes_more_than_one_page():
    with TestServer() as server:
        for number in range(101):
            server.client.create(str(number), 1)
        server.reset()
        for number in range(101):
            server.client.create(str(number), 2)


def test_revoke_fails_if_nothing_is_held():
    with TestServer() as server:
        server.client.create("api", 1)
        with pytest.raises(semserver.SemserverError, match="no permit of 'api' to revoke"):
            server.revoke("api")


def test_only_the_exit_of_its_own_process_stops_the_server(run_script, tmp_path):
    run_script(f"""
        import semserver.testing
        server = semserver.testing.TestServer()
        if os.fork() == 0:
            sys.exit()
        os.wait()
        server.client.create("api", 1)
        with open({str(tmp_path / "address")!r}, "w") as file:
            file.write(server.address)
    """)
    assert not accepts_connections(port_of((tmp_path / "address").read_text()))


def test_failure_to_start_is_one_line(monkeypatch):
    with pytest.raises(semserver.SemserverError, match=r"\Athe test server has not started: .*--typo.*\Z"):
        TestServer("--typo")

    monkeypatch.delenv("SEMSERVER_BIN")
    monkeypatch.setenv("PATH", "")
    with pytest.raises(semserver.SemserverError, match=r"\Acannot find the program 'semserver'; .*SEMSERVER_BIN\Z"):
        TestServer()
