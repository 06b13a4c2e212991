import random
import unittest

from granary._blocking import run
from granary._http import ResponseReader

OK = b"HTTP/1.1 200 OK\r\n"
RESPONSES = {
    OK + b"Content-Length: 2\r\nRetry-After: 7\r\n\r\nab": (200, "7", b"ab", True),
    OK + b"Transfer-Encoding: chunked\r\n\r\n1;x\r\na\r\nA\r\n0123456789\r\n0\r\nT: 1\r\n\r\n": (
        200,
        "",
        b"a0123456789",
        True,
    ),
    OK + b"connection: Close\r\ncontent-length: 0\r\n\r\n": (200, "", b"", False),
    b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n": (204, "", b"", True),
    b"HTTP/1.0 502 Bad Gateway\n\n<p>": (502, "", b"<p>", False),
}


def read(data, size):
    pieces = (data[i : i + size] for i in range(0, len(data), size))

    async def receive():
        return next(pieces, b"")

    return run(ResponseReader(receive).read())


class Responses(unittest.TestCase):
    def test_reads_each_framing_in_pieces_of_any_size(self):
        for data, want in RESPONSES.items():
            for size in range(1, len(data) + 1):
                self.assertEqual(read(data, size), want)

    def test_refuses_a_truncated_or_oversized_response(self):
        framed = [data for data in RESPONSES if data.startswith(b"HTTP/1.1")]
        cut = [data[:end] for data in framed for end in range(len(data))]
        for data in (*cut, OK + b"a: b\r\n" * 1000 + b"\r\n", OK + b"a" * 100_000 + b"\r\n\r\n"):
            self.assertRaises(OSError, read, data, 1000)

    def test_a_corrupt_response_raises_only_a_connection_error(self):
        rng = random.Random(1)
        for _ in range(5000):
            data = bytearray(rng.choice(list(RESPONSES)))
            for _ in range(rng.randint(1, 3)):
                at = rng.randrange(len(data))
                data[at : at + rng.randint(0, 2)] = rng.choice((b"", b"-", b"\n", b"\xb2", b"f" * 20, rng.randbytes(1)))
            try:
                response = read(bytes(data), rng.randint(1, 50))
            except OSError:
                continue
            self.assertTrue(200 <= response.status <= 999 and len(response.body) < len(data))
