"""HTTP connections to one node."""

import contextlib
import http.client
import ipaddress
import os
import re
import ssl
import time
from collections import deque
from collections.abc import Mapping
from typing import NamedTuple

from ._credentials import Credentials, load_tls

_MAX_IDLE = 64


class StaleConnection(ConnectionError):
    """The node had closed a pooled connection, which says nothing about its health."""


class Response(NamedTuple):
    status: int
    retry_after: str
    body: bytes


class Limits(NamedTuple):
    """Limits of one request: a time of `time.monotonic`, and the seconds for which the node may send nothing."""

    deadline: float
    silence: float

    def timeout(self) -> float:
        """Return the timeout of the next socket operation."""
        seconds = self.deadline - time.monotonic()
        if seconds <= 0:
            raise TimeoutError("timed out")
        return min(seconds, self.silence)


class Node:
    """A thread-safe pool of connections to one address."""

    def __init__(self, target: str, credentials: Credentials) -> None:
        match = re.fullmatch(r"(?:\[([\w:.%]+)\]|([\w.-]+)):(\d{1,5})", target, re.ASCII)
        if not match or not 0 < int(match[3]) < 65536:
            raise ValueError(f"the target {target!r} is not HOST:PORT, such as 127.0.0.1:7080")
        self.target = target
        self.rank = 0.0
        """Calls go to the node with the lowest rank."""
        self._host: str = match[1] or match[2]
        self._port = int(match[3])
        self._credentials = credentials
        self._idle: deque[http.client.HTTPConnection] = deque()
        self._pid = os.getpid()

    def is_loopback(self) -> bool:
        """Judge by the target and not the socket, which may lead to a local proxy."""
        try:
            return self._host == "localhost" or ipaddress.ip_address(self._host).is_loopback
        except ValueError:
            return False

    def request(self, path: str, body: bytes | None, headers: Mapping[str, str], limits: Limits) -> Response:
        """Send a POST, or a GET if there is no body."""
        pooled = self._take()
        connection = pooled or self._connect(limits)
        socket = connection.sock  # the connection forgets it if the response ends the connection
        try:
            socket.settimeout(limits.timeout())
            with contextlib.suppress(ConnectionError):  # a node may refuse a request before it has read the body
                connection.request("GET" if body is None else "POST", path, body, headers)
            socket.settimeout(limits.timeout())
            with connection.getresponse() as response:
                data = bytearray()
                while not response.isclosed() and response.length != 0:
                    socket.settimeout(limits.timeout())
                    data += response.read1(1 << 20)
                if response.length:
                    raise http.client.IncompleteRead(bytes(data), response.length)
        except BaseException as error:
            connection.close()
            self.close()  # the other connections are likely to be broken too
            if pooled and isinstance(error, (ConnectionError, ssl.SSLError)):
                raise StaleConnection(str(error)) from error
            raise
        if response.will_close or len(self._idle) >= _MAX_IDLE:
            connection.close()
        else:
            self._idle.append(connection)
        return Response(response.status, response.getheader("Retry-After", ""), bytes(data))

    def close(self) -> None:
        """Close the idle connections."""
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().close()

    def _take(self) -> http.client.HTTPConnection | None:
        if self._pid != os.getpid():  # after a fork, two processes would read each other's responses
            self.close()
            self._pid = os.getpid()
        try:
            return self._idle.pop()
        except IndexError:
            return None

    def _connect(self, limits: Limits) -> http.client.HTTPConnection:
        try:
            tls = load_tls(self._credentials)
        except ValueError as error:  # the files are being replaced
            raise ConnectionError(str(error)) from None
        connection = http.client.HTTPConnection(self._host, self._port, limits.timeout())
        try:
            connection.connect()
            if tls:
                connection.sock.settimeout(limits.timeout())
                connection.sock = tls.wrap_socket(connection.sock, server_hostname=self._host)
        except BaseException:
            connection.close()
            raise
        return connection
