"""TLS, with the certificates that the security guide tells users to create."""

import re
import shutil
import socket
import ssl
import subprocess

import pytest
from conftest import ROOT, port_of

from semserver import Client, SemserverError, UnavailableError
from semserver.testing import TestServer


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    guide = (ROOT / "docs" / "operation" / "security.md").read_text()
    commands = "".join(block for block in re.findall(r"```sh\n(.*?)```", guide, re.DOTALL) if "openssl req" in block)
    directory = tmp_path_factory.mktemp("tls")
    subprocess.run(["sh", "-e", "-c", commands], cwd=directory, check=True)
    return directory


@pytest.fixture(scope="module")
def tls_port(directory):
    files = {"--tls-cert": "server.pem", "--tls-key": "server.key", "--tls-client-ca": "ca.pem"}
    with TestServer(*(f"{flag}={directory / file}" for flag, file in files.items())) as server:
        yield port_of(server.address)


@pytest.fixture
def files(directory):
    return {
        "ssl_ca_certs": directory / "ca.pem",
        "ssl_certfile": directory / "client.pem",
        "ssl_keyfile": directory / "client.key",
    }


def assert_works(client):
    with client, client.permit("api", capacity=1) as permit:
        assert permit.granted


def assert_rejected(client, message):
    with client, pytest.raises(SemserverError, match=message) as caught:
        client.acquire("api", capacity=1, fail_open=True)
    assert not isinstance(caught.value, UnavailableError)


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"])
def test_certificates_of_the_guide_are_accepted(tls_port, files, host):
    assert_works(Client(f"rediss://{host}:{tls_port}", **files))


def test_replaced_files_are_used_at_once(tls_port, directory, files, tmp_path):
    paths = {option: tmp_path / option for option in files}
    for path, wrong in zip(paths.values(), ["client.pem", "ca.pem", "ca/key.pem"], strict=True):
        shutil.copy(directory / wrong, path)
    client = Client(f"rediss://localhost:{tls_port}", **paths)

    for option, path in paths.items():
        shutil.copy(files[option], path)
    assert_works(client)


def test_strict_context_accepts_them(tls_port, files):
    context = ssl.create_default_context(cafile=files["ssl_ca_certs"])
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    context.load_cert_chain(files["ssl_certfile"], files["ssl_keyfile"])
    assert_works(Client(f"127.0.0.1:{tls_port}", ssl=context))


def test_name_is_verified_and_not_its_ip_address(tls_port, files, monkeypatch):
    rows = socket.getaddrinfo("127.0.0.1", tls_port, type=socket.SOCK_STREAM)
    monkeypatch.setattr(socket, "getaddrinfo", lambda *args, **kwargs: rows)
    assert_works(Client("rediss://a.example", **files))
    assert_rejected(Client("rediss://b.example", **files), "b.example")


def test_missing_client_certificate_is_not_an_outage(tls_port, files):
    assert_rejected(Client(f"rediss://localhost:{tls_port}", ssl_ca_certs=files["ssl_ca_certs"]), "TLS")


def test_port_without_tls_is_not_an_outage(port, sem):
    assert_rejected(Client(f"127.0.0.1:{port}", ssl=True), "TLS")


def test_missing_ca_file_is_not_an_outage(tmp_path):
    with pytest.raises(FileNotFoundError):
        Client("rediss://host", ssl_ca_certs=tmp_path / "ca.pem")


def test_certificates_are_not_ignored(files):
    with pytest.raises(ValueError, match="no address uses TLS"):
        Client("host", **files)


def test_tls_works_with_gevent(run_script, tls_port, files):
    options = {name: str(path) for name, path in files.items()}
    code = f"semserver.Client('rediss://localhost:{tls_port}', **{options}).acquire('api', capacity=1).release()"
    run_script(code, "import gevent.monkey; gevent.monkey.patch_all()")


def test_unknown_error_does_not_fail_open(tls_port):
    class PinError(ssl.SSLError):
        pass

    class PinningContext(ssl.SSLContext):
        def wrap_bio(self, *args, **kwargs):
            raise PinError("the key is not pinned")

    assert_rejected(Client(f"localhost:{tls_port}", ssl=PinningContext(ssl.PROTOCOL_TLS_CLIENT)), "not pinned")
