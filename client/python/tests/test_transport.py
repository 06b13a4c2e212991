import json
import os
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import patch

from mock_node import DROP, TestCase, refusal

import granary
from granary import _transport
from granary._credentials import load_tls
from granary._transport import backoff

STATE = {"json": {"n": 1}}


class Retries(TestCase):
    def setUp(self):
        self.pauses = []
        patcher = patch.object(_transport, "backoff", self.record_pause)
        patcher.start()
        self.addCleanup(patcher.stop)

    def record_pause(self, *args):
        """Skip a pause, unless it is so long that the client gives up."""
        self.pauses.append(backoff(*args))
        return self.pauses[-1] if self.pauses[-1] > 100 else 0

    def assert_pauses(self, *want):
        self.assertEqual(len(self.pauses), len(want))
        for got, seconds in zip(self.pauses, want, strict=True):
            self.assertAlmostEqual(got, seconds, delta=0.21 * seconds)

    def test_follows_the_published_policy(self):
        config = json.loads(Path(__file__).parents[3].joinpath("docs/retry.json").read_text())
        policy = config["methodConfig"][0]["retryPolicy"]
        node = self.node(refusal("unavailable", "NO_LEADER"))
        error = self.failure(granary.Unavailable, self.client(node).get, "a/b")
        self.assertEqual((error.code, error.reason, error.metadata), ("UNAVAILABLE", "NO_LEADER", {"shard": "1"}))
        first, factor = float(policy["initialBackoff"][:-1]), policy["backoffMultiplier"]
        self.assert_pauses(*(min(first * factor**n, 5) for n in range(policy["maxAttempts"])))
        self.assertEqual(len(node.calls), policy["maxAttempts"])
        self.assertEqual(_transport.MAX_BACKOFF, float(policy["maxBackoff"][:-1]))

    def test_waits_as_the_node_or_a_proxy_asks(self):
        node = self.node(refusal("resource_exhausted", "DISK_FULL", "10s"), (502, "<p>", ("Retry-After", "7")), STATE)
        self.assertEqual(self.client(node).get("a/b"), {"n": 1})
        self.assert_pauses(10, 7)

    def test_reports_the_cause_if_the_pause_would_pass_the_deadline(self):
        node = self.node(refusal("resource_exhausted", "DISK_FULL", "1000s"))
        self.assertEqual(self.failure(granary.ResourceExhausted, self.client(node).get, "a/b").retry_after, 1000)
        self.assertEqual(len(node.calls), 1)

    def test_does_not_retry_final_errors(self):
        for reply in (refusal("resource_exhausted", "LIMIT"), refusal("data_loss", "CORRUPT"), (200, "<p>")):
            node = self.node(reply)
            self.failure(granary.GranaryError, self.client(node).get, "a/b")
            self.assertEqual(len(node.calls), 1)

    def test_fails_over_at_once_and_stays(self):
        *dead, live = [self.node(DROP) for _ in range(6)] + [self.node(STATE)]
        client = self.client(*dead, live)
        client.get("a/b")
        client.get("a/b")
        self.assertEqual([len(node.calls) for node in dead], [1] * 6)
        self.assertEqual(live.calls[0].peer, live.calls[1].peer)
        self.assert_pauses()

    def test_passes_over_a_silent_address_of_a_host(self):
        client = self.client(self.behind_silent_address(self.node(STATE)))
        self.assertEqual(client.get("a/b", timeout=5), {"n": 1})

    def test_replaces_a_stale_connection_on_the_same_node(self):
        client = self.client(self.node(STATE, DROP, STATE), other := self.node(STATE))
        client.get("a/b")
        client.get("a/b")
        self.assertEqual(other.calls, [])
        self.assert_pauses()

    def test_threads_get_their_own_responses(self):
        client = self.client(self.node(lambda call: {"json": call.body}))
        grains = [f"a/{i}" for i in range(200)]
        with ThreadPoolExecutor(4) as pool:
            self.assertEqual([state["grain"] for state in pool.map(client.get, grains)], grains)


class Settings(TestCase):
    def test_refuses_bad_settings(self):
        for target in ("", "http://a:1", "a", "a:0", "a:1,", []):
            self.failure(ValueError, granary.Client, target)
        for credentials in (
            {"token": "a b"},
            {"token": "a", "token_file": __file__},
            {"cert_file": __file__},
            {"ca_file": __file__},
            {"certs_dir": "missing"},
        ):
            self.failure(ValueError, granary.Client, "127.0.0.1:1", granary.Credentials(**credentials))

    def test_sends_a_token_without_tls_to_loopback_only(self):
        token = granary.Credentials(token="secret")
        granary.Client("localhost:1,[::1]:1,127.0.0.2:1", token)
        self.failure(granary.Unauthenticated, granary.Client, "127.0.0.1:1,127.0.0.1.invalid:1", token)
        self.assertNotIn("secret", repr(token))

    def test_converts_a_utf16_key_and_removes_the_copy(self):
        loaded = {}

        def load(*paths, password):
            loaded.update({path: path.read_bytes() for path in paths})

        with tempfile.TemporaryDirectory() as directory, patch("ssl.SSLContext.load_cert_chain", side_effect=load):
            cert, key = Path(directory, "client.crt"), Path(directory, "client.key")
            cert.write_text("cert")
            key.write_text("key", encoding="utf-16")
            load_tls(granary.Credentials(cert_file=cert, key_file=key))
            self.assertEqual(list(loaded.values()), [b"cert", b"key"])
            self.assertEqual([path for path in loaded if path.exists()], [cert])

    def test_reads_the_environment_and_a_renewed_token(self):
        node = self.node(STATE)
        with tempfile.TemporaryDirectory() as directory:
            file = Path(directory, "token")
            file.write_text("one\r\n", encoding="utf-16")
            with patch.dict(os.environ, {"GRANARY_TARGET": node.target, "GRANARY_TOKEN_FILE": str(file)}, clear=True):
                client = granary.Client()
            for minutes, text in enumerate(("", "two"), 1):
                file.write_text(text)
                with patch("time.monotonic", return_value=time.monotonic() + 60 * minutes):
                    client.get("a/b")
            client.close()
        self.assertEqual([call.headers["Authorization"] for call in node.calls], ["Bearer one", "Bearer two"])
        with patch.dict(os.environ, GRANARY_TLS="ture"):
            self.assertTrue(granary.Credentials.from_env().tls)
