"""HTTP/1.1 messages. The standard library's parser can read only from a blocking socket."""

import re
from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple

_MAX_LINE = 64 << 10
_MAX_HEADERS = 200


class BadResponse(OSError):
    """The response is malformed or incomplete."""


class Response(NamedTuple):
    status: int
    retry_after: str
    body: bytes
    reusable: bool
    """Whether the connection can take another request."""


def encode_request(target: str, path: str, body: bytes | None, headers: Mapping[str, str]) -> bytes:
    """Return a POST, or a GET if there is no body. The caller has escaped the path and checked the headers."""
    lines = [f"{'GET' if body is None else 'POST'} {path} HTTP/1.1", f"Host: {target}"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    if body is not None:
        lines.append(f"Content-Length: {len(body)}")
    return "\r\n".join([*lines, "", ""]).encode("ascii") + (body or b"")


class ResponseReader:
    """Reads one response from a function that returns the next bytes, or none at the end."""

    def __init__(self, receive: Callable[[], Awaitable[bytes]]) -> None:
        self._receive = receive
        self._buffer = bytearray()

    async def read(self) -> Response:
        self._buffer += await self._receive()
        if not self._buffer:
            raise ConnectionResetError("the connection was closed without a response")
        status = 100
        while status < 200:
            line = await self._line()
            match = re.match(r"HTTP/1\.([01]) ([1-9]\d\d)\b", line)
            if not match:
                raise BadResponse(f"the response is not HTTP/1.1: {line[:50]!r}")
            status, headers = int(match[2]), await self._headers()
        reusable = line.startswith("HTTP/1.1") and "close" not in headers.get("connection", "")
        if status in (204, 304):
            body = b""
        elif "chunked" in headers.get("transfer-encoding", ""):
            body = await self._chunks()
        elif "content-length" in headers:
            body = await self._take(_size(headers["content-length"], 10))
        else:
            body, reusable = await self._rest(), False
        return Response(status, headers.get("retry-after", ""), body, reusable and not self._buffer)

    async def _headers(self) -> dict[str, str]:
        headers: dict[str, str] = {}
        for _ in range(_MAX_HEADERS):
            line = await self._line()
            if not line:
                return headers
            name, _colon, value = line.lower().partition(":")
            headers[name] = value.strip()
        raise BadResponse("the response has too many headers")

    async def _chunks(self) -> bytes:
        chunks = []
        while size := _size((await self._line()).partition(";")[0], 16):
            chunks.append(await self._take(size))
            if await self._line():
                raise BadResponse("a chunk of the response is longer than its size")
        await self._headers()  # trailers
        return b"".join(chunks)

    async def _rest(self) -> bytes:
        while data := await self._receive():
            self._buffer += data
        return await self._take(len(self._buffer))

    async def _line(self) -> str:
        while (end := self._buffer.find(b"\n", 0, _MAX_LINE)) < 0:
            if len(self._buffer) >= _MAX_LINE:
                raise BadResponse("a line of the response is too long")
            await self._fill()
        line = await self._take(end + 1)
        return line.decode("latin-1").rstrip("\r\n")

    async def _take(self, size: int) -> bytes:
        while len(self._buffer) < size:
            await self._fill()
        data = bytes(self._buffer[:size])
        del self._buffer[:size]
        return data

    async def _fill(self) -> None:
        data = await self._receive()
        if not data:
            raise BadResponse("the response ended early")
        self._buffer += data


def _size(text: str, base: int) -> int:
    if not re.fullmatch(r"[0-9a-fA-F]{1,16} *" if base == 16 else r"[0-9]{1,18}", text):
        raise BadResponse(f"the response has the invalid size {text[:50]!r}")
    return int(text, base)
