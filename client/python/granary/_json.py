"""Conversions between Python values and the node's JSON."""

import base64
import json
import math
import re
from collections.abc import Mapping
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from typing import Any
from uuid import UUID


def dumps(value: object, *, protobuf: bool = True) -> bytes:
    """Encode a protobuf message, or else an event of an app."""
    return json.dumps(_plain(value, protobuf), separators=(",", ":"), ensure_ascii=False, allow_nan=False).encode()


def _plain(value: Any, protobuf: bool) -> Any:
    if value is None or isinstance(value, (str, bool)):
        return value
    if isinstance(value, int):  # a protobuf payload passes through doubles
        return str(value) if protobuf and abs(value) >= 2**53 else value
    if isinstance(value, float):  # NaN is how pandas marks an absent field
        return None if not protobuf and math.isnan(value) else value
    if isinstance(value, Mapping):
        return {name: _plain(member, protobuf) for name, member in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(element, protobuf) for element in value]
    if type(value).__name__ in ("NAType", "NaTType"):
        return None
    if isinstance(value, datetime):
        return format_time(value)
    if isinstance(value, date):
        return f"{value}T00:00:00Z"
    if isinstance(value, timedelta):
        return format_duration(value.total_seconds())
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    if isinstance(value, Decimal):
        return _plain(int(value) if value == value.to_integral_value() else float(value), protobuf)
    if isinstance(value, UUID):
        return str(value)
    if hasattr(value, "tolist") and value.dtype.kind not in "mM":  # NumPy, whose times would become bare numbers
        return _plain(value.tolist(), protobuf)
    raise TypeError(f"cannot send a value of type {type(value).__name__}; convert it to a JSON type or a datetime")


def format_time(time: datetime) -> str:
    """Return RFC 3339 in UTC."""
    if time.utcoffset() is None:
        raise ValueError(f"the datetime {time} has no time zone; set one, as in datetime.now(timezone.utc)")
    return time.astimezone(timezone.utc).isoformat().replace("+00:00", "Z")


def parse_time(text: str) -> datetime:
    """Read a time in UTC, as RFC 3339 or as SQL returns it. Digits beyond microseconds are dropped."""
    match = re.fullmatch(r"(\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d)(?:\.(\d+))?Z?", text)
    if not match:
        raise ValueError(f"{text!r} is not a time in UTC")
    return datetime.fromisoformat(f"{match[1]}.{match[2] or '':0<6.6}+00:00")


def format_duration(seconds: float) -> str:
    """Return a google.protobuf.Duration."""
    return f"{seconds:.6f}s"
