from datetime import datetime, timedelta, timezone

import numpy
import pandas
from mock_node import DROP, TestCase, refusal

import granary

OK = {"seq": "1"}
LIST = {"id": "l", "variant": "", "items": [{"key": "7", "score": 1, "source": "request"}], "version": 1}


def status(code, reason):
    return {"status": {"code": code, "details": [{"reason": reason}]}}


def accept(call):
    return {"accepted": len(call.body), "duplicates": 0}


class Writes(TestCase):
    def test_a_retry_repeats_the_generated_ids(self):
        event = granary.Event("a/b", "T")
        for write, reply in (
            (lambda client: client.publish(event), {"results": [OK]}),
            (lambda client: client.ask(event), {}),
            (lambda client: client.publish_messages("t", [granary.TopicMessage("x")]), {}),
            (lambda client: client.app("a").send("e", {}), accept),
            (lambda client: client.app("a").rank("e", {}), LIST),
            (lambda client: client.app("a").actor("t", "k").call("m"), {"result": None}),
        ):
            lost, live = self.node(DROP), self.node(reply)
            client = self.client(lost, live)
            write(client)
            write(client)
            first, retry, second = ((call.body, call.headers["Idempotency-Key"]) for call in lost.calls + live.calls)
            self.assertEqual(first, retry)
            self.assertNotEqual(first, second)

    def test_retract_merges_its_batches(self):
        def reply(call):
            ids = call.body["ids"]
            return {"retracted": ids[2:], "alreadyRetracted": ids[:1], "unknown": ids[1:2], "incompleteKeys": 1}

        app = self.client(self.node(reply)).app("a")
        rest = [str(i) for i in range(2, 500)]
        self.assertEqual(app.retract("e", range(502)), granary.RetractResult(rest, ["0", "500"], ["1", "501"], 2))
        self.assertEqual(app.retract("e", "p17").already_retracted, ["p17"])
        self.failure(TypeError, app.retract, "e", b"p17")

    def test_retract_merges_the_actors(self):
        def reply(call):
            ids = call.body["ids"]
            lists = {"retracted": ids, "alreadyRetracted": [], "unknown": [], "actors": ["a/" + ids[0], "b/1"]}
            return {**lists, "incompleteKeys": 0, "moreActors": len(ids) > 2}

        result = self.client(self.node(reply)).app("a").retract("e", range(502))
        self.assertEqual((result.actors, result.more_actors), (["a/0", "a/500", "b/1"], True))

    def test_retract_names_an_owner(self):
        node = self.node(lambda _: {"retracted": ["p"], "alreadyRetracted": [], "unknown": [], "incompleteKeys": 0})
        self.client(node).app("a").retract("e", "p", owner="card/ada")
        self.assertEqual(node.calls[0].body, {"ids": ["p"], "owner": "card/ada"})

    def test_rank_and_label_an_item(self):
        node = self.node(LIST, accept, refusal("invalid_argument", "INVALID_EVENT"))
        app = self.client(node).app("a")
        ranking = app.rank("home", {"user": "u"}, items=numpy.array([7, 8]), limit=1)
        app.label("clicked", ranking.id, item=ranking.items[0].key, wait_all=True)
        self.assertIn("wait=all", node.calls[1].path)
        self.assertEqual(node.calls[0].body, {"user": "u", "items": ["7", "8"], "limit": 1})
        self.assertEqual(node.calls[1].body, [{"id": "l", "item": "7", "value": True, "at": None}])
        error = self.failure(granary.InvalidArgument, app.rank, "home", {})
        self.assertEqual(error.idempotency_key, node.calls[2].headers["Idempotency-Key"])
        self.failure(TypeError, app.rank, "home", {}, items="78")

    def test_preview_the_next_page(self):
        causes = [{"reason": "where", "clause": "item.stock > 0", "detail": "item.stock 0 <= 0"}]
        missing = [{"key": "a&b", "reasons": ["where"], "causes": causes}]
        node = self.node({**LIST, "nextPageToken": "t"}, {**LIST, "offset": 1, "missing": missing}, {"version": 1})
        app = self.client(node).app("a")
        token = app.rank("home", {}).next_page_token
        page = app.preview_rank("home", {}, page_token=token, why=["a&b", 7], variant="new")
        self.assertEqual(node.calls[1].path, "/apps/a/preview/home?why=a%26b&why=7&variant=new")
        self.assertEqual(node.calls[1].body, {"pageToken": "t"})
        self.assertEqual((page.offset, page.next_page_token, page.missing), (1, None, {"a&b": ["where"]}))
        self.assertEqual(page.causes, {"a&b": ["item.stock 0 <= 0"]})
        self.failure(granary.FailedPrecondition, app.preview_rank, "view", {})

    def test_publish_retries_only_temporary_failures_and_reports_the_others(self):
        node = self.node({"results": [OK, status(14, "NO_LEADER"), status(9, "REJECTED")]}, {"results": [OK]})
        events = [granary.Event(f"a/{i}", "T") for i in range(3)]
        error = self.failure(granary.FailedPrecondition, self.client(node).publish_many, events)
        self.assertEqual({i: failure.reason for i, failure in error.failures.items()}, {2: "REJECTED"})
        self.assertEqual(node.calls[1].body["events"], node.calls[0].body["events"][1:2])

    def test_batches_are_bounded_and_have_their_own_keys(self):
        node = self.node(accept)
        result = self.client(node).app("a").send("e", [{}] * 501 + [{"text": "é" * 300_000}] * 2)
        self.assertEqual((result.accepted, [len(call.body) for call in node.calls]), (503, [500, 2, 1]))
        self.assertEqual(len({call.headers["Idempotency-Key"] for call in node.calls}), 3)

    def test_failures_have_the_indexes_of_the_input(self):
        conflict = 409, {"accepted": 499, "duplicates": 0, "conflicts": [7], "reason": "ID_CONFLICT"}
        invalid = 400, {"code": "invalid_argument", "message": "events[1].n: bad"}
        app = self.client(self.node(accept, conflict, accept)).app("a")
        self.assertEqual(list(self.failure(granary.AlreadyExists, app.send, "e", [{}] * 1001).failures), [507])
        app = self.client(self.node(conflict, invalid)).app("a")
        error = self.failure(granary.InvalidArgument, app.send, "e", [{}] * 1001)
        self.assertEqual((error.message, list(error.failures)), ("events[501].n: bad", [7, *range(500, 1001)]))

    def test_the_key_of_an_error_repeats_the_call(self):
        node = self.node(refusal("deadline_exceeded", "DEADLINE_EXCEEDED"), accept)
        app = self.client(node).app("a")
        app.send("e", {}, idempotency_key=self.failure(granary.DeadlineExceeded, app.send, "e", {}).idempotency_key)
        self.assertEqual(*(call.headers["Idempotency-Key"] for call in node.calls))

    def test_values_convert_exactly(self):
        node = self.node({}, accept)
        client, at = self.client(node), datetime(2026, 3, 1, 13, tzinfo=timezone(timedelta(hours=1)))
        client.ask(granary.Event("a/b", "T", {"n": [2**53 - 1, numpy.uint64(2**64 - 1)], "b": b"\xff", "at": at}))
        want = {"n": [2**53 - 1, str(2**64 - 1)], "b": "/w==", "at": "2026-03-01T12:00:00Z"}
        self.assertEqual(node.calls[0].body["event"]["json"], want)
        frame = pandas.DataFrame({"n": pandas.array([2**63 - 1, None], "Int64"), "x": [0.5, None], "at": [at, None]})
        client.app("a").send("e", frame)
        self.assertEqual(node.calls[1].body, [{"n": 2**63 - 1, "x": 0.5, "at": want["at"]}, dict.fromkeys(frame)])

    def test_a_bad_value_stores_nothing(self):
        node = self.node(accept)
        for value in (float("inf"), datetime.fromisoformat("2026-03-01"), numpy.datetime64(1, "ns"), object()):
            self.failure((TypeError, ValueError), self.client(node).app("a").send, "e", [{}] * 600 + [{"v": value}])
        self.assertEqual(node.calls, [])

    def test_decide_needs_a_decision(self):
        app = self.client(self.node(accept)).app("a")
        self.assertEqual(self.failure(granary.FailedPrecondition, app.decide, "e", {}).reason, "NOT_DECIDED")

    def test_a_large_list_is_one_upload(self):
        node = self.node({"uploadToken": "u.1"}, {"size": 6000}, {"size": 0})
        app, keys = self.client(node).app("a"), [f"{i:0200}" for i in range(6000)]
        self.failure(TypeError, app.replace_list, "l", "key")
        self.assertEqual([app.replace_list("l", keys), app.replace_list("l", [])], [6000, 0])
        bodies = [call.body for call in node.calls]
        self.assertEqual([(b["more"], b["uploadToken"]) for b in bodies], [(True, ""), (False, "u.1"), (False, "")])
        self.assertEqual([key for body in bodies for key in body["rows"]], keys)

    def test_a_list_edit_merges_only_if_asked(self):
        node = self.node({"changed": 1}, {"changed": 1})
        app = self.client(node).app("a")
        app.edit_list("l", add=[{"key": "k", "rank": 1}], merge=True)
        app.edit_list("l", add=["k"])
        self.assertEqual([call.body.get("merge") for call in node.calls], [True, False])
