"""Python client for Granary. Start with `granary.Client`."""

from ._actor import Actor
from ._app import (
    App,
    Contribution,
    Decision,
    Explanation,
    Features,
    Holdout,
    Label,
    Lookup,
    RankedItem,
    Ranking,
    RetractResult,
    Rule,
    SendResult,
    Shadow,
)
from ._client import Client
from ._consumer import Message
from ._credentials import Credentials
from ._errors import (
    Aborted,
    AlreadyExists,
    DeadlineExceeded,
    FailedPrecondition,
    GranaryError,
    Internal,
    InvalidArgument,
    NotFound,
    OutOfRange,
    PermissionDenied,
    ResourceExhausted,
    Unauthenticated,
    Unavailable,
)
from ._events import Event, Result, TopicMessage
from ._sql import Column, SqlWarning, Table

__all__ = [
    "Aborted",
    "Actor",
    "AlreadyExists",
    "App",
    "Client",
    "Column",
    "Contribution",
    "Credentials",
    "DeadlineExceeded",
    "Decision",
    "Event",
    "Explanation",
    "FailedPrecondition",
    "Features",
    "GranaryError",
    "Holdout",
    "Internal",
    "InvalidArgument",
    "Label",
    "Lookup",
    "Message",
    "NotFound",
    "OutOfRange",
    "PermissionDenied",
    "RankedItem",
    "Ranking",
    "ResourceExhausted",
    "Result",
    "RetractResult",
    "Rule",
    "SendResult",
    "Shadow",
    "SqlWarning",
    "Table",
    "TopicMessage",
    "Unauthenticated",
    "Unavailable",
]
