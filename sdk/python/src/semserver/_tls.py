"""The certificates of a client."""

import os
import ssl
from contextlib import suppress

from ._address import StrPath
from ._lease import now

RELOAD_INTERVAL = 60  # loading the system's authorities is too slow to repeat for each attempt to connect


class Certificates:
    """A TLS context that follows changes of its files. The constructor raises OSError if they are unusable."""

    def __init__(self, ca_certs: StrPath | None, certfile: StrPath | None, keyfile: StrPath | None) -> None:
        if keyfile is not None and certfile is None:
            raise ValueError("ssl_keyfile requires ssl_certfile")
        self._ca_certs = ca_certs
        self._certfile = certfile
        self._keyfile = keyfile
        self._loaded_versions = self._versions()
        self._context = self._load()
        self._loaded_at = now()

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection. It may read files, so it must not run on the loop."""
        with suppress(OSError):  # keep the old context, because a bad file must not look like an outage
            versions = self._versions()
            if versions != self._loaded_versions or now() - self._loaded_at >= RELOAD_INTERVAL:
                self._loaded_at = now()
                self._context = self._load()
                self._loaded_versions = versions
        return self._context

    def _versions(self) -> list[tuple[int, int, int]]:
        """Return a value that changes when one of the files is written or replaced."""
        stats = [os.stat(path) for path in (self._ca_certs, self._certfile, self._keyfile) if path]
        return [(stat.st_ino, stat.st_size, stat.st_mtime_ns) for stat in stats]

    def _load(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self._ca_certs)
        if self._certfile is not None:
            context.load_cert_chain(self._certfile, self._keyfile)
        return context
