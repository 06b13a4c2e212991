"""TLS settings and tokens, with the rules of the CLI."""

import codecs
import contextlib
import os
import re
import ssl
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

_MAX_TOKEN = 16 << 10
_UTF16_MARKS = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


@dataclass(frozen=True, kw_only=True)
class Credentials:
    """How a client verifies nodes and identifies itself. The default is anonymous plaintext.

    Certificates are read for each new connection, and a token file every second, so they can be renewed in place.
    """

    certs_dir: str | Path | None = None
    """Supplies ca.crt and, unless there is a token, client.crt and client.key (or tls.crt and tls.key) if present."""
    ca_file: str | Path | None = None
    cert_file: str | Path | None = None
    key_file: str | Path | None = None
    tls: bool = False
    """Enables TLS with the system's CAs. Each of the fields above implies TLS."""
    token: str | None = field(default=None, repr=False)
    """An API key or an OIDC token. Without TLS it is sent to loopback addresses only."""
    token_file: str | Path | None = None

    @classmethod
    def from_env(cls) -> "Credentials":
        """Read GRANARY_CERTS_DIR and the other variables that are named after the fields."""
        return cls(
            certs_dir=os.getenv("GRANARY_CERTS_DIR"),
            ca_file=os.getenv("GRANARY_CA_FILE"),
            cert_file=os.getenv("GRANARY_CERT_FILE"),
            key_file=os.getenv("GRANARY_KEY_FILE"),
            tls=os.getenv("GRANARY_TLS", "").lower() not in ("", "0", "f", "false"),  # a typo must not disable TLS
            token=os.getenv("GRANARY_TOKEN"),
            token_file=os.getenv("GRANARY_TOKEN_FILE"),
        )


def load_tls(credentials: Credentials) -> ssl.SSLContext | None:
    """Read the certificate files. None means plaintext."""
    ca, cert, key = credentials.ca_file, credentials.cert_file, credentials.key_file
    if bool(cert) != bool(key):
        raise ValueError("a client certificate needs both a certificate file and a key file")
    if credentials.certs_dir:
        directory = Path(credentials.certs_dir).expanduser()
        ca = ca or directory / "ca.crt"
        for name in ("client", "tls"):
            if not (cert or credentials.token or credentials.token_file) and (directory / f"{name}.crt").exists():
                cert, key = directory / f"{name}.crt", directory / f"{name}.key"
    if not (credentials.tls or ca or cert):
        return None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        if ca:
            context.load_verify_locations(cadata=_read_text(ca).encode("ascii", "ignore").decode())
        else:
            context.load_default_certs()
    except (OSError, ValueError) as error:
        raise ValueError(f"cannot load the CA file {ca}: {error}") from None
    if cert and key:
        try:
            with _as_utf8(cert) as cert_path, _as_utf8(key) as key_path:
                context.load_cert_chain(cert_path, key_path, password="")  # without one, OpenSSL would prompt
        except OSError as error:
            raise ValueError(f"cannot load the client certificate {cert} with the key {key}: {error}") from None
    return context


class Token:
    """The current bearer token, if any."""

    def __init__(self, credentials: Credentials) -> None:
        if credentials.token and credentials.token_file:
            raise ValueError("both a token and a token file are set; use one")
        self._file = credentials.token_file
        self._value = _check_token(credentials.token) if credentials.token else ""
        self._read()

    def get(self) -> str:
        """Return the token, or "" if there is none."""
        if self._file and time.monotonic() - self._read_at >= 1:
            with contextlib.suppress(OSError, ValueError):  # the previous token serves while the file is replaced
                self._read()
        return self._value

    def _read(self) -> None:
        self._read_at = time.monotonic()
        if self._file:
            if not Path(self._file).expanduser().is_file():  # a pipe cannot be read again
                raise ValueError(f"the token file {self._file} is missing or is not a regular file")
            self._value = _check_token(_read_text(self._file))


def _check_token(token: str) -> str:
    token = token.strip()
    if len(token) > _MAX_TOKEN or not re.fullmatch(r"[!-~]+", token):
        raise ValueError(f"a token must have 1 to {_MAX_TOKEN} printable ASCII characters and no spaces")
    return token


def _read_text(path: str | Path) -> str:
    """Read a file that Windows tools may have written with a byte order mark."""
    data = Path(path).expanduser().read_bytes()
    wide = data.startswith(_UTF16_MARKS)
    return data.decode("utf-16" if wide else "utf-8-sig", "replace")


@contextlib.contextmanager
def _as_utf8(path: str | Path) -> Iterator[Path]:
    """Yield the path, or that of a private, temporary copy of a UTF-16 file: ssl reads keys only from files."""
    path = Path(path).expanduser()
    if not path.read_bytes().startswith(_UTF16_MARKS):
        yield path
        return
    with tempfile.TemporaryDirectory() as directory:
        copy = Path(directory, path.name)
        copy.write_bytes(_read_text(path).encode())
        yield copy
