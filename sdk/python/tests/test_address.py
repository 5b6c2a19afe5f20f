"""Addresses and logins."""

import tempfile
import traceback

import pytest
import redis
from conftest import eventually, port_of

from semserver import Client, ServerError
from semserver._address import Address, Login, find_login, parse_addresses
from semserver.testing import TestServer


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("sem-1", Address("sem-1", 7360)),
        (" sem_1.example.:1 ", Address("sem_1.example.", 1)),
        ("[::1]", Address("::1", 7360)),
        ("[::1]:65535", Address("::1", 65535)),
        ("redis://10.0.0.1/0", Address("10.0.0.1", 7360)),
        ("rediss://:a%2Cb@c@host:1", Address("host", 1, tls=True, login=Login("", "a,b@c"))),
        ("redis://a%40b:c:d@[::1]/", Address("::1", 7360, login=Login("a@b", "c:d"))),
        ("/run/sem@1.sock", Address(path="/run/sem@1.sock")),
        ("unix:/run/sem.sock", Address(path="/run/sem.sock")),
    ],
)
def test_address_is_parsed(text, expected):
    assert parse_addresses([text]) == [expected]


@pytest.mark.parametrize(
    "text",
    [
        *["", "a,,b", "7360", ":7360", "host:", "host:0", "host:99999", "a b", "a..b", "::1", "[host]", "unix:sock"],
        *["redis://", "redis://host/1", "redis://host?db=0", "redis://hunter@host", "http://:hunter@host"],
        *[f"redis://user:hunter{character}2@host" for character in ",/#?% "],
        *["redis://hunter:1,/hunter@host", "redis://hunter:1,hunter@host", "user:hunter@host"],
    ],
)
def test_bad_address_is_rejected_without_showing_the_password(text):
    with pytest.raises(ValueError, match="invalid address") as caught:
        Client(text)
    assert "hunter" not in "".join(traceback.format_exception(caught.value))


def test_repr_does_not_show_the_password():
    assert "hunter" not in repr(parse_addresses(["redis://user:hunter@host"]))


def test_constructor_replaces_the_login_of_the_environment(monkeypatch):
    monkeypatch.setenv("SEMSERVER_USER", "env")
    monkeypatch.setenv("SEMSERVER_PASSWORD", "secret")
    monkeypatch.setenv("SEMSERVER_PASSWORD_FILE", "")
    assert find_login(None, None, None) == Login("env", "secret")
    assert find_login(None, "other", None) == Login("", "other")


def test_bad_password_file_is_rejected(tmp_path):
    file = tmp_path / "password"
    with pytest.raises(ValueError, match="cannot read"):
        Client(password_file=file)

    file.write_text("\nsecret")
    with pytest.raises(ValueError, match="empty"):
        Client(password_file=file)
    with pytest.raises(ValueError, match="both"):
        Client(password="secret", password_file=file)


def test_each_connection_reads_the_password_file(tmp_path):
    (tmp_path / "server").write_text("new")
    file = tmp_path / "client"
    file.write_text("old\n")

    with (
        TestServer(f"--password-file={tmp_path / 'server'}") as server,
        Client(server.address, password_file=file) as client,
        redis.Redis("127.0.0.1", port_of(server.address), password="new") as operator,
    ):
        with pytest.raises(ServerError, match="WRONGPASS"):
            client.create("api", 1)

        file.write_bytes(b"new\r\nignored")
        eventually(lambda: client.create("api", 1) is None, ignore=ServerError)

        file.unlink()  # the last password stays in use
        assert operator.client_kill_filter(_type="normal") == 1
        assert client.info("api").capacity == 1


def test_unix_socket():
    with tempfile.TemporaryDirectory() as directory:  # pytest's paths can be too long for a socket
        path = f"{directory}/sock"
        with TestServer("--unix", path), Client(path) as client:
            client.create("api", 3)
            assert client.info("api").capacity == 3
