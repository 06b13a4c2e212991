import sqlite3
import warnings

import pandas
from mock_node import TestCase, refusal
from test_reads import END, EVENTS, ROW

import granary
from granary import dbapi


class DbApi(TestCase):
    def connect(self, node: object) -> dbapi.Connection:
        connection = dbapi.connect(node.target, granary.Credentials())
        self.addCleanup(connection.close)
        return connection

    def test_pandas_reads_without_a_warning(self) -> None:
        node = self.node(EVENTS + END)
        with warnings.catch_warnings():
            warnings.simplefilter("error", UserWarning)
            frame = pandas.read_sql("SELECT :a", self.connect(node), params={"a": 7})
        self.assertEqual(frame.shape, (2, 6))
        self.assertEqual(frame["timestamp"][0], ROW[3])
        self.assertEqual(node.calls[0].body["parameters"], [{"name": "a", "value": {"integer": "7"}}])
        self.assertEqual([len(part) for part in pandas.read_sql("", self.connect(node), chunksize=1)], [1, 1])

    def test_parameters_match_as_literals_do(self) -> None:
        day, engine = dbapi.Date(2025, 3, 2), sqlite3.connect(":memory:")
        self.addCleanup(engine.close)
        engine.executescript("CREATE TABLE t (k TEXT); INSERT INTO t VALUES ('a'), ('7'), ('2025-03-02')")
        for where, parameters, want in [
            ("k = ?", [day], 1),
            ("k IN (?)", [("a", 7, day)], 3),
            ("k != '?' /* ? */ AND k != ? AND k not in ( ? )", ["7", {"a"}], 1),
            ("k IN :keys OR k IN (:key)", {"keys": ["a"], "key": "7"}, 2),
            ("k IN (SELECT value FROM json_each(?)) OR k IN (?)", [["a"], []], 1),
        ]:
            node = self.node(EVENTS + END)
            self.connect(node).execute("SELECT count(*) FROM t WHERE " + where, parameters)
            body = node.calls[0].body
            texts = [p["value"]["text"] for p in body["parameters"]]
            bound = dict(zip(parameters, texts, strict=True)) if isinstance(parameters, dict) else texts
            self.assertEqual(engine.execute(body["sql"], bound).fetchone(), (want,), where)

    def test_cursor(self) -> None:
        with self.connect(self.node(EVENTS + END)) as connection:
            cursor = connection.execute("")
            self.assertEqual(cursor.rowcount, 2)
            self.assertEqual(cursor.description[3][:2], ("timestamp", dbapi.DATETIME))
            self.assertEqual([cursor.fetchone(), cursor.fetchmany(5), cursor.fetchone()], [ROW, [(None,) * 6], None])
        self.failure(dbapi.InterfaceError, cursor.execute, "")

    def test_a_failure_leaves_no_rows(self) -> None:
        cursor = self.connect(self.node(EVENTS + END, refusal("invalid_argument", "INVALID_SQL"))).execute("")
        self.assertEqual(self.failure(dbapi.ProgrammingError, cursor.execute, "").__cause__.reason, "INVALID_SQL")
        self.failure(dbapi.ProgrammingError, cursor.fetchall)

    def test_warnings_name_the_caller(self) -> None:
        node = self.node('data: {"warnings": ["not a date"]}\n\n' + EVENTS + END)
        with self.assertWarnsRegex(granary.SqlWarning, "not a date") as direct:
            self.assertEqual(self.client(node).sql("").warnings, ["not a date"])
        with self.assertWarnsRegex(granary.SqlWarning, "not a date") as indirect:
            pandas.read_sql("", self.connect(node))
        self.assertEqual([direct.filename, indirect.filename], [__file__, __file__])
