"""A scripted node on loopback."""

import contextlib
import json
import socket
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from unittest.mock import patch

import granary

DROP, HANG = "drop", "hang"


def refusal(code, reason, delay=None):
    details = [{"debug": {"reason": reason, "metadata": {"shard": "1"}}}]
    if delay:
        details.append({"debug": {"retryDelay": delay}})
    return 503, {"code": code, "message": "refused", "details": details}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)) or "null"
        call = SimpleNamespace(path=self.path, headers=self.headers, body=json.loads(body), peer=self.client_address)
        call.method = self.path.rsplit("/", 1)[1]
        self.server.calls.append(call)
        reply = self.server.answer(call)
        if reply == HANG:
            self.server.stopped.wait()
        if reply in (DROP, HANG):
            self.close_connection = True
            return
        status, content, *headers = reply if isinstance(reply, tuple) else (200, reply)
        data = (content if isinstance(content, str) else json.dumps(content)).encode()
        self.send_response(status)
        for name, value in {"Content-Length": len(data), **dict(headers)}.items():
            self.send_header(name, value)
        with contextlib.suppress(ConnectionError):  # the client may have given up
            self.end_headers()
            self.wfile.write(data)

    def do_GET(self):
        self.do_POST()

    def log_message(self, *_):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 128


class TestCase(unittest.TestCase):
    def node(self, *replies):
        """Start a node that gives the replies in order, and repeats the last. A reply may be a function of the call."""
        server = Server(("127.0.0.1", 0), Handler)
        server.calls, server.stopped, queue = [], threading.Event(), list(replies)
        server.target = f"127.0.0.1:{server.server_port}"

        def answer(call):
            reply = queue.pop(0) if len(queue) > 1 else queue[0]
            return reply(call) if callable(reply) else reply

        server.answer = answer
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        for cleanup in (server.server_close, server.shutdown, server.stopped.set):
            self.addCleanup(cleanup)
        return server

    def behind_silent_address(self, node):
        """Give a node a name whose first address drops SYNs, as a listener with a full backlog does."""
        full = socket.create_server(("127.0.0.1", 0), backlog=0)
        self.addCleanup(full.close)
        self.addCleanup(socket.create_connection(full.getsockname()).close)
        addresses = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", s.getsockname()) for s in (full, node.socket)]
        patcher = patch("socket.getaddrinfo", return_value=addresses)
        patcher.start()
        self.addCleanup(patcher.stop)
        return SimpleNamespace(target="localhost:1")

    def client(self, *nodes, **credentials):
        client = granary.Client([node.target for node in nodes], granary.Credentials(**credentials), timeout=120)
        self.addCleanup(client.close)
        return client

    def failure(self, cls, function, *args, **kwargs):
        with self.assertRaises(cls) as caught:
            function(*args, **kwargs)
        return caught.exception
