"""Python client for Granary. Start with `granary.Client`."""

import pkgutil

from ._actor import Actor, Pending
from ._app import (
    App,
    Contribution,
    Decision,
    Explanation,
    Features,
    Holdout,
    Label,
    LabelChange,
    Lookup,
    RankedItem,
    Ranking,
    RetractResult,
    Rule,
    SendResult,
    Shadow,
)
from ._client import Client
from ._consumer import Batch, Message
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
from ._fallback import Fallback
from ._sql import Column, SqlWarning, Table

# protoc writes the stubs of the API to granary/v1 and the like, which may be anywhere on sys.path.
__path__ = pkgutil.extend_path(__path__, __name__)

__all__ = [
    "Aborted",
    "Actor",
    "AlreadyExists",
    "App",
    "Batch",
    "Client",
    "Column",
    "Contribution",
    "Credentials",
    "DeadlineExceeded",
    "Decision",
    "Event",
    "Explanation",
    "FailedPrecondition",
    "Fallback",
    "Features",
    "GranaryError",
    "Holdout",
    "Internal",
    "InvalidArgument",
    "Label",
    "LabelChange",
    "Lookup",
    "Message",
    "NotFound",
    "OutOfRange",
    "Pending",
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
