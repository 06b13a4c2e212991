"""A read-only DB-API 2.0 (PEP 249) connection, as in `pandas.read_sql(text, granary.dbapi.connect())`."""

import sqlite3
from collections.abc import Iterator, Sequence
from datetime import date, datetime, timezone
from itertools import islice
from sqlite3 import (
    DatabaseError,
    DataError,
    Error,
    IntegrityError,
    InterfaceError,
    InternalError,
    NotSupportedError,
    OperationalError,
    ProgrammingError,
    Warning,
)
from typing import Any, NoReturn

from ._client import Client
from ._credentials import Credentials
from ._errors import GranaryError
from ._sql import Parameters, Table

__all__ = [
    "BINARY",
    "DATETIME",
    "NUMBER",
    "ROWID",
    "STRING",
    "Binary",
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Date",
    "DateFromTicks",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "Time",
    "TimeFromTicks",
    "Timestamp",
    "TimestampFromTicks",
    "Warning",
    "apilevel",
    "connect",
    "paramstyle",
    "threadsafety",
]

apilevel = "2.0"
threadsafety = 2  # threads may share a connection, but not a cursor
paramstyle = "qmark"  # a mapping binds to :NAME

_Row = tuple[Any, ...]
_ERRORS = {"INVALID_ARGUMENT": ProgrammingError, "OUT_OF_RANGE": DataError, "INTERNAL": InternalError}


def connect(
    targets: str | Sequence[str] | None = None,
    credentials: Credentials | None = None,
    *,
    at: datetime | None = None,
    timeout: float = 600,
) -> "Connection":
    """Connect as `granary.Client` does. `at` and `timeout` apply to each statement, as in `Client.sql`."""
    return Connection(Client(targets, credentials), at, timeout)


class Connection(sqlite3.Connection):
    """A connection to a cluster. The base class opens no database: pandas warns of any other DB-API connection."""

    def __init__(self, client: Client, at: datetime | None, timeout: float) -> None:
        self._client = client
        self._at = at
        self._timeout = timeout
        self._closed = False

    def __enter__(self) -> "Connection":  # noqa: PYI034 (typing.Self needs Python 3.11)
        return self

    def __exit__(self, *_: object) -> None:  # type: ignore[override]
        self.close()

    def close(self) -> None:
        """Close the connection and its cursors."""
        self._closed = True
        self._client.close()

    def commit(self) -> None:
        """Do nothing, because there are no transactions."""
        self._check_open()

    rollback = commit

    def cursor(self) -> "Cursor":  # type: ignore[override]
        """Return a new cursor."""
        self._check_open()
        return Cursor(self)

    def execute(self, sql: str, parameters: Parameters | None = None) -> "Cursor":  # type: ignore[override]
        """Run a statement on a new cursor."""
        return self.cursor().execute(sql, parameters)

    def _check_open(self) -> None:
        if self._closed:
            raise InterfaceError("the connection is closed")

    def _query(self, sql: str, parameters: Parameters) -> Table:
        try:
            return self._client.sql(sql, parameters, at=self._at, timeout=self._timeout)
        except GranaryError as error:
            raise _ERRORS.get(error.code, OperationalError)(str(error)) from error
        except (TypeError, ValueError) as error:
            raise ProgrammingError(str(error)) from error


class Cursor:
    """Holds the complete result of its last statement in memory."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self.arraysize = 1
        self.description: list[tuple[str, str, None, None, None, None, None]] | None = None
        self.rowcount = -1
        self._rows: Iterator[_Row] | None = None
        self._closed = False

    def __enter__(self) -> "Cursor":  # noqa: PYI034
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __iter__(self) -> Iterator[_Row]:
        self._check_open()
        if self._rows is None:
            raise ProgrammingError("the cursor has no result; call execute first")
        return self._rows

    def close(self) -> None:
        """Discard the result."""
        self._closed = True
        self._rows = None

    def execute(self, sql: str, parameters: Parameters | None = None) -> "Cursor":
        """Run a SELECT statement. The `__cause__` of an error from the cluster is its `GranaryError`."""
        self._check_open()
        self.description, self.rowcount, self._rows = None, -1, None
        table = self.connection._query(sql, () if parameters is None else parameters)
        self.description = [(column.name, column.type, None, None, None, None, None) for column in table.columns]
        self.rowcount = len(table)
        self._rows = iter(table)
        return self

    def executemany(self, sql: str, parameters: object) -> NoReturn:
        """Refuse, because statements cannot write."""
        raise NotSupportedError("SQL is read-only; send events with granary.Client")

    def fetchone(self) -> _Row | None:
        """Return the next row, or None after the last."""
        return next(iter(self), None)

    def fetchmany(self, size: int | None = None) -> list[_Row]:
        """Return up to `size` rows, or `arraysize`."""
        return list(islice(self, self.arraysize if size is None else size))

    def fetchall(self) -> list[_Row]:
        """Return the remaining rows."""
        return list(self)

    def setinputsizes(self, sizes: object) -> None:
        """Do nothing, as PEP 249 allows."""

    def setoutputsize(self, size: int, column: int | None = None) -> None:
        """Do nothing, as PEP 249 allows."""

    def _check_open(self) -> None:
        self.connection._check_open()
        if self._closed:
            raise InterfaceError("the cursor is closed")


class _Types:
    """Equals each of some types in `Cursor.description`."""

    def __init__(self, *names: str) -> None:
        self._names = names

    def __eq__(self, other: object) -> bool:
        return other is self or other in self._names


STRING = _Types("TEXT", "JSON")
BINARY = _Types("BLOB")
NUMBER = _Types("INTEGER", "UNSIGNED", "REAL", "BOOLEAN")
DATETIME = _Types("TIMESTAMP")
ROWID = _Types()

Binary = bytes
Date = date


def Time(hour: int, minute: int, second: int) -> str:
    """Return a time of day as SQL's time() does."""
    return f"{hour:02}:{minute:02}:{second:02}"


def Timestamp(year: int, month: int, day: int, hour: int, minute: int, second: int) -> datetime:
    """Return a time in UTC."""
    return datetime(year, month, day, hour, minute, second, tzinfo=timezone.utc)


def TimestampFromTicks(ticks: float) -> datetime:
    """Convert Unix seconds."""
    return datetime.fromtimestamp(ticks, timezone.utc)


def DateFromTicks(ticks: float) -> date:
    """Return the day of Unix seconds, in UTC."""
    return TimestampFromTicks(ticks).date()


def TimeFromTicks(ticks: float) -> str:
    """Return the time of day of Unix seconds, in UTC."""
    return TimestampFromTicks(ticks).strftime("%H:%M:%S")
