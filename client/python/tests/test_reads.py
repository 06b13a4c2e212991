import json
from datetime import datetime, timezone
from enum import Enum
from http import HTTPStatus
from uuid import UUID

import numpy
import pandas
from mock_node import TestCase

import granary

END = "event: end\ndata: {}\n\n"
TYPES = "INTEGER", "UNSIGNED", "BOOLEAN", "TIMESTAMP", "REAL", "BLOB"
COLUMNS = {"columns": [{"name": name.lower(), "type": f"COLUMN_TYPE_{name}"} for name in TYPES]}
VALUES = [
    {"integer": str(2**63 - 1)},
    {"text": str(2**64 - 1)},
    {"integer": "1"},
    {"text": "2026-03-01 12:00:00.25"},
    {"real": "Infinity"},
    {"blob": "/w=="},
]
ROWS = {"rows": [{"values": VALUES}, {"values": [{}] * 6}]}
ROW = 2**63 - 1, 2**64 - 1, True, datetime(2026, 3, 1, 12, 0, 0, 250_000, timezone.utc), float("inf"), b"\xff"
EVENTS = f"data: {json.dumps(COLUMNS)}\n\n:\n\ndata: {json.dumps(ROWS)}\n\n"


class Reads(TestCase):
    def test_sql_values_are_exact(self):
        table = self.client(self.node(EVENTS + END)).sql("")
        self.assertEqual(list(table), [ROW, (None,) * 6])
        frame = table.to_pandas()
        self.assertEqual([str(dtype) for dtype in frame.dtypes[:3]], ["Int64", "UInt64", "boolean"])
        self.assertEqual(tuple(frame.iloc[0]), ROW)

    def test_sql_never_returns_a_part(self):
        self.assertEqual(len(self.client(self.node(EVENTS, EVENTS + END)).sql("")), 2)
        failed = self.node(EVENTS + 'event: error\ndata: {"code": 10}\n\n')
        self.failure(granary.Aborted, self.client(failed).sql, "")

    def test_features_of_many_keys(self):
        node = self.node(lambda call: {"entities": [{"features": {"k": k}} for k in call.body["keys"]], "version": 1})
        app = self.client(node).app("a")
        rows = app.features_many("e", [("a", "b/%", True), *range(300)])
        self.assertEqual([row["k"] for row in rows], ["a/b%2F%25/true", *map(str, range(300))])
        self.assertEqual(len(node.calls), 2)

    def test_keys_and_ids_are_spelled_as_in_events(self):
        class Shop(str, Enum):
            GAMES = "games"

        node = self.node({"entities": [], "version": 1})
        app = self.client(node).app("a")
        app.features_many("e", [Shop.GAMES, HTTPStatus.OK, numpy.int64(2**63 - 1), numpy.True_, UUID(int=0)])
        self.assertEqual(node.calls[0].body["keys"], ["games", "200", str(2**63 - 1), "true", str(UUID(int=0))])
        for value in (None, 5.0, numpy.float32(5), numpy.datetime64(1, "ns"), pandas.NA, b"a", {"card": "a"}):
            for method in (app.features, app.label, app.explain):
                self.failure(TypeError, method, "e", value)
        self.assertEqual(len(node.calls), 1)

    def test_an_explanation_has_its_timeline(self):
        time, parsed = "2026-03-01T12:00:00Z", datetime(2026, 3, 1, 12, tzinfo=timezone.utc)
        timeline = [{"time": time, "label": "failed", "value": False}]
        timeline.append({"time": time, "label": "refund", "value": True, "amount": 300})
        event = {"id": "a", "event": "e", "data": {}, "time": time, "arriveTime": time, "owner": ""}
        app = self.client(self.node({**event, "rules": [], "repeats": 0, "timeline": timeline})).app("a")
        self.assertEqual(
            app.explain("e", "a").timeline,
            [granary.LabelChange(parsed, "failed", False), granary.LabelChange(parsed, "refund", True, 300)],
        )

    def test_decisions_have_stops_holdouts_and_cut_values(self):
        plain = {"outcome": "a", "rule": "", "scores": {}, "features": {}, "contributions": [], "shadow": None}
        holdout = {"outcome": "decline", "rule": "model", "weight": 50}
        members = [{}, {"stopped": True, "cut": ["n"]}, {"holdout": holdout}]
        decisions = [{**plain, "version": 1, **added} for added in members]
        app = self.client(self.node({"accepted": 3, "duplicates": 0, "decisions": decisions})).app("a")
        self.assertEqual(
            [(d.stopped, d.holdout, d.features.cut) for d in app.send("e", [{}] * 3, decisions=True).decisions],
            [(False, None, []), (True, None, ["n"]), (False, granary.Holdout("decline", "model", 50), [])],
        )

    def test_a_retry_says_that_its_features_are_unavailable(self):
        plain = {"outcome": "a", "rule": "", "scores": {}, "features": {}, "contributions": [], "shadow": None}
        decisions = [{**plain, "version": 1, **added} for added in ({}, {"featuresUnavailable": True})]
        app = self.client(self.node({"accepted": 1, "duplicates": 1, "decisions": decisions})).app("a")
        result = app.send("e", [{}] * 2, decisions=True)
        self.assertEqual([d.features_unavailable for d in result.decisions], [False, True])
