"""Addresses and logins. No error here quotes an address, because any part of a bad one can be part of a password."""

import ipaddress
import os
import re
import socket
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import PurePath
from urllib.parse import unquote

DEFAULT_PORT = 7360

StrPath = str | os.PathLike[str]

_HOST_AND_PORT = re.compile(
    r"""
    (?: \[ (?P<ipv6> [^\]]+ ) \] | (?P<host> [\w-]{1,63} (?: \. [\w-]{1,63} )* \.? ) )
    (?: : (?P<port> \d{1,5} ) )?
    """,
    re.VERBOSE | re.ASCII,
)
_URL = re.compile(
    r"""
    (?P<scheme> rediss? ) ://
    (?: (?P<username> [^:/?\#]* ) : (?P<password> [^/?\#]+ ) @ )?
    (?P<host_and_port> [^@/?\#]+ )
    (?: /0? )?
    """,
    re.VERBOSE | re.IGNORECASE,
)
_BAD_ESCAPE = re.compile(r"%(?![0-9a-fA-F]{2})")


@dataclass
class Login:
    """A user and a password. An empty username is the default user."""

    username: str
    password: str = field(repr=False)
    password_file: StrPath | None = None

    def reload(self) -> None:
        """Read the password from the first line of its file, if there is one. Raises OSError.

        An empty file changes nothing, because it is probably just being rewritten.
        """
        if self.password_file is not None:
            with open(self.password_file, encoding="utf-8", errors="surrogateescape") as file:
                self.password = file.readline().removesuffix("\n") or self.password


@dataclass(frozen=True)
class Address:
    """A host and a port, or the path of a Unix socket."""

    host: str = ""
    port: int = DEFAULT_PORT
    path: str = ""
    tls: bool = False
    login: Login | None = None  # from the URL

    def __str__(self) -> str:
        if self.path:
            return self.path
        if ":" in self.host:
            return f"[{self.host}]:{self.port}"
        return f"{self.host}:{self.port}"


def parse_addresses(arguments: Sequence[str]) -> list[Address]:
    """Parse the constructor's addresses, or else those of the environment. Raises ValueError."""
    if not all(isinstance(argument, str) for argument in arguments):
        raise TypeError('pass each address as a string, as in Client("sem-1:7360", "sem-2:7360")')
    if not arguments:
        arguments = [os.environ.get("SEMSERVER_ADDR") or "127.0.0.1"]

    text = ",".join(arguments)
    addresses = []
    for number, entry in enumerate(text.split(","), start=1):
        address = _parse_address(entry.strip())

        # A password that contains ",/" splits its URL into what looks like a host and a path.
        is_rest_of_url = address is not None and "@" in address.path and "://" in text
        if address is None or is_rest_of_url:
            raise ValueError(
                f"invalid address (entry {number} of the list); write host, host:port, /path/to/socket "
                "or redis[s]://user:password@host:port, with a percent-encoded password"
            )
        if address.path and not hasattr(socket, "AF_UNIX"):
            raise ValueError(f"address {number} is a Unix socket, which this platform lacks")
        addresses.append(address)
    return addresses


def _parse_address(entry: str) -> Address | None:
    # A socket takes no parameters either. Errors would repeat one such as ?password= as part of its path.
    if " " in entry or "?" in entry or not entry.isprintable():
        return None
    if entry.startswith(("/", "unix:/")):
        return Address(path=entry.removeprefix("unix:"))

    url = _URL.fullmatch(entry)
    if url is None:
        return _parse_host_and_port(entry, tls=False, login=None)

    login = None
    if url["password"] is not None:
        if _BAD_ESCAPE.search(url["username"]) or _BAD_ESCAPE.search(url["password"]):
            return None
        username = unquote(url["username"], errors="surrogateescape")
        password = unquote(url["password"], errors="surrogateescape")
        login = Login(username, password)
    return _parse_host_and_port(url["host_and_port"], tls=url["scheme"].lower() == "rediss", login=login)


def _parse_host_and_port(text: str, tls: bool, login: Login | None) -> Address | None:
    match = _HOST_AND_PORT.fullmatch(text)
    if match is None:
        return None

    if match["ipv6"]:
        try:
            ipaddress.IPv6Address(match["ipv6"])
        except ValueError:
            return None
    elif match["host"].isdigit():  # a bare port
        return None

    port = int(match["port"] or DEFAULT_PORT)
    if not 1 <= port <= 65535:
        return None
    return Address(host=match["ipv6"] or match["host"], port=port, tls=tls, login=login)


def find_login(username: str | None, password: str | None, password_file: StrPath | None) -> Login | None:
    """Return the login for addresses that have none: the constructor's, or else the environment's."""
    if not all(isinstance(value, str | None) for value in (username, password)):
        raise TypeError("username and password must be strings")

    choices = "password or password_file"
    if not (username or password or password_file):
        choices = "SEMSERVER_PASSWORD or SEMSERVER_PASSWORD_FILE"
        username = os.environ.get("SEMSERVER_USER")
        password = os.environ.get("SEMSERVER_PASSWORD")
        password_file = os.environ.get("SEMSERVER_PASSWORD_FILE")

    if password and password_file:
        raise ValueError(f"set either {choices}, but not both")
    if not password and not password_file:
        if username:
            raise ValueError(f"a username requires a password; set {choices}")
        return None

    login = Login(username or "", password or "", password_file or None)
    try:
        login.reload()
    except OSError as error:
        cause = error if password_file and _is_path(password_file) else error.strerror
        raise ValueError(f"cannot read the password file: {cause}") from None
    if password_file and not login.password:
        raise ValueError(f"the first line of the password file {os.fspath(password_file)!r} is empty")
    if password_file and not os.path.isfile(password_file):
        login.password_file = None  # a pipe can be read only once
    return login


def _is_path(text: StrPath) -> bool:
    """Report whether text, or its first folder, exists. Otherwise it may be the password itself."""
    folders = PurePath(text).parents[:-1]  # without the root or "."
    return os.path.exists(folders[-1] if folders else text)
