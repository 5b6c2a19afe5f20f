"""The certificates of a client."""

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
        self._context = self._load()
        self._loaded_at = now()

    def context(self) -> ssl.SSLContext:
        """Return the context for a new connection. It may read files, so it must not run on the loop."""
        if now() - self._loaded_at >= RELOAD_INTERVAL:
            self._loaded_at = now()
            with suppress(OSError):  # keep the old ones, because a bad file must not look like an outage
                self._context = self._load()
        return self._context

    def _load(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cafile=self._ca_certs)
        if self._certfile is not None:
            context.load_cert_chain(self._certfile, self._keyfile)
        return context
