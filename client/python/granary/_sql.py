"""SQL parameters and results."""

import base64
import contextlib
import inspect
import json
import numbers
import re
import warnings
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from ._errors import Unavailable, from_status
from ._json import dumps, parse_time
from ._transport import Request, Transport

if TYPE_CHECKING:
    import pandas

Parameters = Sequence[object] | Mapping[str, object]

_SERVICE = "/granary.sql.v1.SQLService"
_DTYPES = {"REAL": "float64", "INTEGER": "int64", "UNSIGNED": "uint64", "BOOLEAN": "bool"}
_COLLECTIONS = (list, tuple, set, frozenset)
# Quoted text and comments are matched only to skip them.
_PLACEHOLDER = re.compile(
    r"""'[^']*'|"[^"]*"|`[^`]*`|\[[^]]*]|--[^\n]*|/\*.*?\*/"""
    r"|\bIN\s*\(\s*(?P<only>\?\d*|[:@$]\w+)\s*\)|\bIN\s*(?P<bare>\?\d*|[:@$]\w+)|(?P<other>\?\d*)",
    re.IGNORECASE | re.DOTALL,
)


class SqlWarning(UserWarning):
    """A statement ran, but has read estimates."""


@dataclass(frozen=True)
class Column:
    """A column of a result. Its type is a name such as "INTEGER" or "TIMESTAMP", or "" for an expression."""

    name: str
    type: str


@dataclass(frozen=True)
class Table:
    """The complete result of a query. Iterating over it yields the rows."""

    columns: list[Column]
    rows: list[tuple[Any, ...]]
    warnings: list[str] = field(default_factory=list, compare=False)
    """Notes that name the columns with estimates. Each is also issued as a `SqlWarning`."""

    def __iter__(self) -> Iterator[tuple[Any, ...]]:
        return iter(self.rows)

    def __len__(self) -> int:
        return len(self.rows)

    def to_dicts(self) -> list[dict[str, Any]]:
        """Return each row as a dictionary by column name."""
        names = [column.name for column in self.columns]
        if len(set(names)) < len(names):
            raise ValueError(f"the column names {names} repeat; rename them with AS")
        return [dict(zip(names, row, strict=True)) for row in self.rows]

    def to_pandas(self) -> "pandas.DataFrame":
        """Return a DataFrame. Integers and booleans with NULLs get nullable types, so that they stay exact."""
        try:
            import pandas
        except ImportError as error:
            raise ImportError("to_pandas needs pandas; run pip install pandas") from error
        series = {}
        for i, column in enumerate(self.columns):
            values = [row[i] for row in self.rows]
            series[i] = pandas.Series(values, dtype=_dtype(column, values))
        return pandas.DataFrame(series).set_axis([column.name for column in self.columns], axis="columns")


async def query(transport: Transport, sql: str, parameters: Parameters, at: datetime | None, timeout: float) -> Table:
    """Run a statement."""
    if isinstance(parameters, (str, bytes)):
        raise TypeError("parameters must be a list or a mapping")
    values = parameters if isinstance(parameters, Mapping) else list(parameters)
    named = values.items() if isinstance(values, Mapping) else [("", value) for value in values]
    bound = [{"name": name, "value": _encode(value)} for name, value in named]
    fields, deadline = {"sql": _expand_lists(sql, values), "parameters": bound, "at": at}, transport.deadline(timeout)
    stream = Request(f"{_SERVICE}/StreamQuery", dumps(fields), parse=_parse_events)
    table: Table = await transport.call(stream, deadline, hedge=False)
    _warn(table.warnings)
    return table


def _expand_lists(sql: str, parameters: Parameters) -> str:
    """Let `IN (?)` match the elements of a list, which is bound as JSON."""
    names = parameters if isinstance(parameters, Mapping) else {str(i + 1): v for i, v in enumerate(parameters)}
    highest = 0

    def expand(match: re.Match[str]) -> str:
        nonlocal highest
        placeholder = match["only"] or match["bare"] or match["other"]
        if not placeholder:
            return match[0]
        name = placeholder[1:] or str(highest + 1)
        if placeholder[0] == "?":
            highest = max(highest, int(name))
        if match["other"] or not isinstance(names.get(name), _COLLECTIONS):
            return match[0]
        return f"IN (SELECT +value FROM json_each({placeholder}))"  # with +, SQLite converts them as it does literals

    return _PLACEHOLDER.sub(expand, sql)


def _warn(messages: Sequence[str]) -> None:
    """Issue warnings at the user's own line, because Python shows each only once per line."""
    frame, level = inspect.currentframe(), 1
    while frame and frame.f_globals.get("__name__", "").partition(".")[0] in ("granary", "pandas"):
        frame, level = frame.f_back, level + 1
    for message in messages:
        warnings.warn(message, SqlWarning, stacklevel=level)


def _parse_events(body: bytes) -> Table:
    """Read server-sent events. Only the event `end` shows that the result is complete."""
    table = Table([], [])
    for match in re.finditer(rb"^(?:event: (\w+)\n)?data: (.*)\n\n", body, re.MULTILINE):
        if match[1] == b"end":
            return table
        if match[1] == b"error":
            raise from_status(json.loads(match[2]))
        _extend(table, json.loads(match[2]))
    raise Unavailable("the result of the query ended early", "UNEXPECTED_RESPONSE")


def _extend(table: Table, response: Mapping[str, Any]) -> None:
    for column in response.get("columns", ()):
        table.columns.append(Column(column.get("name", ""), column.get("type", "").removeprefix("COLUMN_TYPE_")))
    table.warnings.extend(response.get("warnings", ()))
    table.rows.extend(tuple(map(_decode, table.columns, row["values"])) for row in response.get("rows", ()))


def _encode(value: object) -> dict[str, object] | None:
    if hasattr(value, "dtype") and value.dtype.kind == "b":  # NumPy's bool is not a number
        value = bool(value)
    if value is None:
        return None
    if isinstance(value, numbers.Integral):
        return {"integer" if -(2**63) <= int(value) < 2**63 else "text": str(int(value))}
    if isinstance(value, (numbers.Real, Decimal)):
        return {"real": json.dumps(float(value))}  # as text, which can also be Infinity
    if isinstance(value, (bytes, bytearray)):
        return {"blob": value}
    if isinstance(value, _COLLECTIONS):
        return {"text": dumps([_day_as_text(element) for element in value], protobuf=False).decode()}
    if isinstance(value, Mapping):
        return {"text": dumps(value, protobuf=False).decode()}
    return {"text": _day_as_text(value)}


def _day_as_text(value: object) -> object:
    """Write a date without a time, so that it also equals the same day in a text column."""
    return value.isoformat() if isinstance(value, date) and not isinstance(value, datetime) else value


def _decode(column: Column, value: Mapping[str, Any]) -> Any:
    if "integer" in value:
        number = int(value["integer"])
        return bool(number) if column.type == "BOOLEAN" and number in (0, 1) else number
    if "real" in value:
        return float(value["real"])
    if "blob" in value:
        return base64.b64decode(value["blob"])
    text = value.get("text")
    if text is not None and column.type in ("TIMESTAMP", "UNSIGNED"):
        with contextlib.suppress(ValueError):  # a UNION may put any text in the column
            return parse_time(text) if column.type == "TIMESTAMP" else int(text)
    return text


def _dtype(column: Column, values: Sequence[Any]) -> str | None:
    """Choose the type by the values, because pandas would round integers that are mixed with NULLs or floats."""
    present = [value for value in values if value is not None]
    types, nullable = set(map(type, present)), len(present) < len(values)
    if not types:
        return "float64" if column.type == "REAL" else None if values else _DTYPES.get(column.type)
    if types == {bool}:
        return "boolean" if nullable else "bool"
    if types == {int} and max(present) < 2**63:
        return "Int64" if nullable else "int64"
    if types == {int} and min(present) >= 0:
        return "UInt64" if nullable else "uint64"
    return "object" if any(type(value) is int and abs(value) > 2**53 for value in present) else None
