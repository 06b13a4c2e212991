"""Events, decisions, rankings and features of an app."""

import json
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import urlencode
from uuid import UUID

from . import _batch
from ._actor import Actor, AsyncActor
from ._blocking import blocking, iterate
from ._errors import AlreadyExists, FailedPrecondition, GranaryError
from ._json import dumps, parse_time
from ._transport import Request, Transport, join_path

if TYPE_CHECKING:
    import pandas

Id = str | int | UUID
Key = Id | Sequence[Id]
ListRow = Id | Mapping[str, object]

# A read may return 64,000 values, and an entity has up to 256 features.
_MAX_KEYS = 250


class Features(dict[str, Any]):
    """Feature values by name. A time is RFC 3339 text."""

    version: int = 0
    approximate: Sequence[str] = ()
    """The names of the values that are estimates."""
    incomplete: Sequence[str] = ()
    """The names of the values that are cut, or whose window needs events that are no longer available."""
    cut: Sequence[str] = ()
    """The names of the values that are truncated texts or have overflowed. A rule that uses one fails."""


@dataclass(frozen=True)
class Contribution:
    """How far an input moved a model's score."""

    model: str
    feature: str
    value: Any
    effect: float


@dataclass(frozen=True)
class Shadow:
    """The decision if the shadow rules were live, and the scores of the shadow models."""

    outcome: str
    rule: str
    matched: list[str]
    scores: dict[str, float | None]
    points: int | None = None


@dataclass(frozen=True)
class Lookup:
    """A key that a decision looked up in a list."""

    list: str
    key: str
    entry: str | None
    """The key of the row that matched."""
    values: dict[str, Any]


@dataclass(frozen=True)
class Holdout:
    """The stop that an event was spared, so that its label can be learnt."""

    outcome: str
    rule: str
    weight: float
    """The number of stopped events that this one stands for."""


@dataclass(frozen=True)
class Decision:
    """An outcome with its reasons."""

    id: str
    outcome: str
    rule: str
    """The rule that decided: "" if none matched, and "block_list" or "allow_list" for a list."""
    scores: dict[str, float | None]
    features: Features
    contributions: list[Contribution]
    shadow: Shadow | None
    version: int
    degraded: bool
    """True if the things in `unavailable` could not be read in time."""
    unavailable: list[str]
    matched: list[str]
    failed: list[str]
    listed: str | None
    stopped: bool = False
    """True if the outcome keeps the event from taking place, so that no label is expected."""
    holdout: Holdout | None = None
    """Set if a model would have stopped the event. Act on `outcome` as usual."""
    features_unavailable: bool = False
    """True if consumed without --features, and in a retry whose features have expired or cannot be read."""
    points: int | None = None
    """The sum over the rules with points that matched, or None if the event has no such rules."""
    lookups: list[Lookup] = field(default_factory=list)


@dataclass(frozen=True)
class SendResult:
    """Stored events. The duplicates include those that an earlier attempt of the same call stored."""

    accepted: int
    duplicates: int
    decisions: list[Decision | None]
    """One for each event, if they were requested."""
    warnings: list[str] = field(default_factory=list)
    """What the app has ignored in the events, such as a label's time under another name."""


@dataclass(frozen=True)
class RetractResult:
    """The ids of a retraction, as text. Each is in one of the lists."""

    retracted: list[str]
    already_retracted: list[str]
    """Includes those that an earlier attempt of the same call retracted."""
    unknown: list[str]
    """No stored event has these ids. One that arrives later counts."""
    incomplete_keys: int
    """The number of keys that could not be recomputed, whose affected features are now incomplete."""
    actors: list[str] = field(default_factory=list)
    """The actors that have had the events, as ACTOR/KEY. A retraction does not change their states."""
    more_actors: bool = False
    """There are more such actors."""


@dataclass(frozen=True)
class Rule:
    """A rule of the version that decided."""

    name: str
    when: str
    then: str
    shadow: bool
    points: int | None = None


@dataclass(frozen=True)
class Label:
    """The current value of a label."""

    value: bool
    time: datetime


@dataclass(frozen=True)
class LabelChange:
    """One entry of an event's timeline, such as a failure or a refund."""

    time: datetime
    label: str
    value: bool
    amount: float | None = None
    """What it has added to the label's total."""


@dataclass(frozen=True)
class RankedItem:
    """One position of a list. Only an explanation has its features and labels."""

    key: str
    score: float | None
    """None if the expression failed."""
    source: str
    explored: bool
    """True if the item has its position because it had few impressions."""
    features: Features
    labels: dict[str, Label]
    pinned: bool = False
    """True if the item has its position because the ranking's `pin` lists it."""


@dataclass(frozen=True)
class Ranking:
    """A list of items, best first. `label` and `explain` take its id."""

    id: str
    variant: str
    items: list[RankedItem]
    version: int
    degraded: bool
    """True if the things in `unavailable` could not be read in time, so that items may be missing."""
    unavailable: list[str]
    failed: list[str]
    """Has "where" or "score" if that expression failed for a candidate."""
    fallback: bool
    """True if the items are ranked by source.score, because a model is untrained or unavailable."""
    offset: int = 0
    """The number of positions on earlier pages."""
    next_page_token: str | None = None
    """The `page_token` of the next page, or None on the last."""
    ignored: list[str] = field(default_factory=list)
    """Members of the request that had no effect."""
    missing: dict[str, list[str]] = field(default_factory=dict)
    """In a preview, the reasons for each key of `why` that the list lacks."""
    causes: dict[str, list[str]] = field(default_factory=dict)
    """For the same keys, the values that remove the item, such as "item.price 900 > 100"."""


@dataclass(frozen=True)
class Explanation:
    """A past event with its decision or list, and its labels."""

    id: str
    event: str
    data: dict[str, Any]
    time: datetime
    arrive_time: datetime
    owner: str
    decision: Decision | None
    rules: list[Rule]
    labels: dict[str, Label]
    repeats: int
    ranking: Ranking | None = None
    retract_time: datetime | None = None
    """Set if the event is retracted."""
    timeline: list[LabelChange] = field(default_factory=list)
    """The changes of its labels, oldest first."""


class AsyncApp:
    """An app of the cluster. Get one from `Client.app`."""

    def __init__(self, transport: Transport, name: str) -> None:
        self.name = name
        self._transport = transport

    def actor(self, name: str, key: Id) -> AsyncActor:
        """Return a handle for one actor of a type that the app declares, without calling the cluster."""
        text = _text(key)
        if not text:
            raise ValueError("an actor's key must not be empty")
        return AsyncActor(self._transport, self._path("actors", name, text))

    async def decide(
        self,
        event: str,
        data: Mapping[str, object],
        *,
        wait_all: bool = False,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> Decision:
        """Store one event, and return the decision on it."""
        result = await self.send(
            event, [data], wait_all=wait_all, decisions=True, idempotency_key=idempotency_key, timeout=timeout
        )
        if result.decisions[0] is None:
            message = f"the event was stored without a decision; add {event!r} under `decide` in the app, or use send"
            raise FailedPrecondition(message, "NOT_DECIDED")
        return result.decisions[0]

    async def send(
        self,
        event: str,
        data: "Mapping[str, object] | Iterable[Mapping[str, object]] | pandas.DataFrame",
        *,
        wait_all: bool = False,
        history: bool = False,
        decisions: bool = False,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> SendResult:
        """Store one event, or any number of them in batches.

        `wait_all` waits until every entity has them, and `history` keeps their decisions out of the stream. If an id
        was used before with another body, the other events are stored, and `AlreadyExists` lists the failures.
        """
        key, deadline = _batch.key_or_new(idempotency_key), self._transport.deadlines(timeout)
        items = [dumps(row, protobuf=False) for row in _rows(data)]
        options = {"wait=all": wait_all, "history=true": history, "decisions=none": not decisions}
        path = self._path("events", event) + "?" + "&".join(option for option, on in options.items() if on)
        responses = []
        decided: list[Decision | None] = []

        async def send_batch(batch: range, outcomes: dict[int, GranaryError | None]) -> None:
            request = Request(path, _batch.join(items, batch), f"{key}-{batch.start}")
            response = await self._transport.call(request, deadline())
            responses.append(response)
            if decisions:
                decided.extend(_decision(fields) for fields in response.get("decisions", [None] * len(batch)))
            outcomes.update(dict.fromkeys(batch))
            for i in (batch[n] for n in response.get("conflicts", ())):
                message = f"events[{i}] was not stored: its id was used before with another body"
                outcomes[i] = AlreadyExists(message, response["reason"])

        await _batch.write(items, key, send_batch)
        accepted = sum(r["accepted"] for r in responses)
        duplicates = sum(r["duplicates"] for r in responses)
        warnings = sorted({warning for r in responses for warning in r.get("warnings", ())})
        return SendResult(accepted, duplicates, decided, warnings)

    async def rank(
        self,
        event: str,
        data: Mapping[str, object],
        *,
        items: Iterable[Id] | None = None,
        limit: int | None = None,
        page_token: str | None = None,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> Ranking:
        """Store one event, and return its list. `items` are your own candidates. A retry gets the same list."""
        key = _batch.key_or_new(idempotency_key)
        request = Request(self._path("rank", event), _rank_body(data, items, limit, page_token), key)
        try:
            return _ranking(await self._call(request, timeout))
        except GranaryError as error:
            error.idempotency_key = key
            raise

    async def preview_rank(
        self,
        event: str,
        data: Mapping[str, object],
        *,
        items: Iterable[Id] | None = None,
        limit: int | None = None,
        page_token: str | None = None,
        why: Iterable[Id] = (),
        variant: str | None = None,
        timeout: float | None = None,
    ) -> Ranking:
        """Return the list that `rank` would, and store nothing. `why` names items whose absence is explained."""
        if isinstance(why, (str, bytes)):
            raise TypeError("why must be a list of keys")
        query = [("why", _text(key)) for key in why]
        if variant is not None:
            query.append(("variant", variant))
        path = self._path("preview", event) + "?" + urlencode(query)
        response = await self._call(Request(path, _rank_body(data, items, limit, page_token)), timeout)
        if "items" not in response:
            raise FailedPrecondition(f'"{event}" got no list; add it under rank, or give its items', "NOT_RANKED")
        return _ranking(response)

    async def label(
        self,
        name: str,
        id: Id,
        value: bool = True,
        *,
        item: Id | None = None,
        at: datetime | None = None,
        wait_all: bool = False,
        timeout: float | None = None,
    ) -> None:
        """Report the truth about the event with this id, or about an item of its list. The latest value wins.

        With `wait_all`, the call returns once all features have the label. It counts from `at`, even if that is in the
        future. An unknown id is no error: the label waits for its event, and `granary app show` counts it as unmatched.
        """
        event = {"id": _text(id), "value": value, "at": at}
        if item is not None:
            event["item"] = _text(item)
        await self.send(f"{name}_label", event, wait_all=wait_all, timeout=timeout)

    async def retract(
        self,
        event: str,
        ids: Id | Iterable[Id],
        *,
        owner: str | None = None,
        actors_corrected: bool = False,
        timeout: float | None = None,
    ) -> RetractResult:
        """Take stored events out of all features and training, for good. The call can be repeated.

        If several owners have an event with an id, choose one with `owner`, such as "card/ada". Events that actors
        have had are refused, until you have corrected those actors and pass `actors_corrected`.
        """
        chosen = b"" if owner is None else b',"owner":%b' % dumps(owner)
        if actors_corrected:
            chosen += b',"actorsCorrected":true'
        many = isinstance(ids, Iterable) and not isinstance(ids, (str, bytes))
        items = [dumps(_text(id)) for id in cast("Iterable[Id]", ids if many else [ids])]
        deadline, responses = self._transport.deadlines(timeout), []
        for batch in _batch.split(items):
            request = Request(self._path("retract", event), b'{"ids":%b%b}' % (_batch.join(items, batch), chosen))
            responses.append(await self._transport.call(request, deadline(), hedge=False))
        return RetractResult(
            retracted=[id for r in responses for id in r["retracted"]],
            already_retracted=[id for r in responses for id in r["alreadyRetracted"]],
            unknown=[id for r in responses for id in r["unknown"]],
            incomplete_keys=sum(r["incompleteKeys"] for r in responses),
            actors=sorted({name for r in responses for name in r.get("actors", ())}),
            more_actors=any(r.get("moreActors") for r in responses),
        )

    async def features(
        self,
        entity: str,
        key: Key,
        *,
        at: datetime | None = None,
        names: Sequence[str] | None = None,
        timeout: float | None = None,
    ) -> Features:
        """Read the features of a key, now or at a past time. Give a composite key as a tuple."""
        rows = await self.features_many(entity, [key], at=at, names=names, timeout=timeout)
        return rows[0]

    async def features_many(
        self,
        entity: str,
        keys: Iterable[Key],
        *,
        at: datetime | None = None,
        names: Sequence[str] | None = None,
        timeout: float | None = None,
    ) -> list[Features]:
        """Read the features of any number of keys, in their order."""
        if isinstance(keys, (str, bytes)):
            raise TypeError("keys must be a list; use features for one key")
        if isinstance(names, str):
            raise TypeError("names must be a list")
        deadline, texts = self._transport.deadlines(timeout), [_key_text(key) for key in keys]

        async def read(batch: list[str]) -> list[Features]:
            request = Request(self._path("entities", entity), dumps({"keys": batch, "at": at, "features": names}))
            response = await self._transport.call(request, deadline())
            return [_features(fields, response["version"]) for fields in response["entities"]]

        return [row for i in range(0, len(texts), _MAX_KEYS) for row in await read(texts[i : i + _MAX_KEYS])]

    async def explain(self, event: str, id: Id, *, timeout: float | None = None) -> Explanation:
        """Return a past event with its decision or list, and its labels."""
        fields = await self._call(Request(self._path("events", event, _text(id))), timeout)
        return Explanation(
            id=fields["id"],
            event=fields["event"],
            data=fields["data"],
            time=parse_time(fields["time"]),
            arrive_time=parse_time(fields["arriveTime"]),
            owner=fields["owner"],
            decision=_decision(fields),
            rules=[Rule(r["name"], r["when"], r["then"], r["shadow"], r.get("points")) for r in fields["rules"]],
            labels=_labels(fields),
            repeats=fields["repeats"],
            ranking=_ranking(fields) if "items" in fields else None,
            retract_time=parse_time(fields["retractTime"]) if "retractTime" in fields else None,
            timeline=[
                LabelChange(parse_time(c["time"]), c["label"], c["value"], c.get("amount"))
                for c in fields.get("timeline", [])
            ],
        )

    async def replace_list(
        self, name: str, rows: "Iterable[ListRow] | pandas.DataFrame", *, timeout: float | None = None
    ) -> int:
        """Replace a named list atomically, and return its size. A row is a key, or has "key" and columns."""
        items = [dumps(row, protobuf=False) for row in _list_rows(rows)]
        deadline, path = self._transport.deadlines(timeout), self._path("lists", name, "replace")

        async def upload(batch: range, token: str) -> Any:
            members = _batch.join(items, batch), dumps(batch.stop < len(items)), dumps(token)
            request = Request(path, b'{"rows":%b,"more":%b,"uploadToken":%b}' % members)
            return await self._transport.call(request, deadline(), hedge=False)

        *batches, last = list(_batch.split(items, len(items))) or [range(0)]
        token = ""
        for batch in batches:
            token = (await upload(batch, token))["uploadToken"]
        return int((await upload(last, token))["size"])

    async def edit_list(
        self,
        name: str,
        *,
        add: Iterable[ListRow] = (),
        remove: Iterable[Id] = (),
        merge: bool = False,
        timeout: float | None = None,
    ) -> int:
        """Add and remove up to 1,000 rows of a named list atomically, and return how many changed.

        With `merge`, an added row keeps the stored values of the columns that it lacks.
        """
        edit = {"add": _list_rows(add), "remove": _list_rows(remove), "merge": merge}
        body = dumps(edit, protobuf=False)
        response = await self._call(Request(self._path("lists", name, "edit"), body), timeout, hedge=False)
        return int(response["changed"])

    async def list_rows(
        self, name: str, *, find: Id | None = None, timeout: float | None = None
    ) -> AsyncIterator[dict[str, Any]]:
        """Yield the rows of a named list, or the one that a rule finds for a key. `timeout` applies to each page."""
        path, query = self._path("lists", name, "rows"), {} if find is None else {"find": _text(find)}
        while True:
            page = await self._call(Request(f"{path}?{urlencode(query)}"), timeout)
            for row in page["rows"]:
                yield row
            if "nextPageToken" not in page:
                return
            query["page_token"] = page["nextPageToken"]

    async def _call(self, request: Request, timeout: float | None, *, hedge: bool = True) -> Any:
        return await self._transport.call(request, self._transport.deadline(timeout), hedge=hedge)

    def _path(self, *parts: str) -> str:
        return "/apps" + join_path(self.name, *parts)


class App:
    """An app of the cluster. Get one from `Client.app`."""

    def __init__(self, app: AsyncApp) -> None:
        self.name = app.name
        self._async = app

    def actor(self, name: str, key: Id) -> Actor:
        """Return a handle for one actor of a type that the app declares, without calling the cluster."""
        return Actor(self._async.actor(name, key))

    decide = blocking(AsyncApp.decide)
    send = blocking(AsyncApp.send)
    rank = blocking(AsyncApp.rank)
    preview_rank = blocking(AsyncApp.preview_rank)
    label = blocking(AsyncApp.label)
    retract = blocking(AsyncApp.retract)
    features = blocking(AsyncApp.features)
    features_many = blocking(AsyncApp.features_many)
    explain = blocking(AsyncApp.explain)
    replace_list = blocking(AsyncApp.replace_list)
    edit_list = blocking(AsyncApp.edit_list)

    def list_rows(self, name: str, *, find: Id | None = None, timeout: float | None = None) -> Iterator[dict[str, Any]]:
        """Yield the rows of a named list, or the one that a rule finds for a key. `timeout` applies to each page."""
        return iterate(self._async.list_rows(name, find=find, timeout=timeout))


def _rows(data: Any) -> Iterable[object]:
    if isinstance(data, (str, bytes)):
        raise TypeError("an event must be a mapping; parse JSON text first")
    if isinstance(data, Mapping):
        return [data]
    rows: Iterable[object] = data.to_dict("records") if hasattr(data, "columns") else data
    return rows


def _list_rows(rows: Any) -> list[object]:
    if isinstance(rows, (str, bytes, Mapping)):
        raise TypeError("rows and keys must be given as a list")
    return [row if isinstance(row, Mapping) else _text(row) for row in _rows(rows)]


def _key_text(key: Key) -> str:
    if isinstance(key, (list, tuple)):
        parts = [_key_text(part) for part in key]
        return parts[0] if len(parts) == 1 else "/".join(p.replace("%", "%25").replace("/", "%2F") for p in parts)
    return _text(key)


def _text(value: Any) -> str:
    """Spell a key or an id. The text of another type, such as 5.0 or None, would silently name another one."""
    plain = value.item() if getattr(value, "shape", None) == () and value.dtype.kind in "biu" else value  # NumPy
    if isinstance(plain, str):
        return str.__str__(plain)  # str() gives the name of an enum's member
    if isinstance(plain, int):
        return json.dumps(plain)
    if isinstance(plain, UUID):
        return str(plain)
    raise TypeError(f"a key or id must be a str, int, bool or UUID; got {value!r}")


def _features(fields: Mapping[str, Any], version: int) -> Features:
    features = Features(fields.get("features", {}))
    features.version = version
    features.approximate, features.incomplete = fields.get("approximate", []), fields.get("incomplete", [])
    features.cut = fields.get("cut", [])
    return features


def _labels(fields: Mapping[str, Any]) -> dict[str, Label]:
    return {name: Label(label["value"], parse_time(label["time"])) for name, label in fields.get("labels", {}).items()}


def _rank_body(data: Mapping[str, object], items: Iterable[Id] | None, limit: int | None, token: str | None) -> bytes:
    if isinstance(items, (str, bytes)):
        raise TypeError("items must be a list of keys")
    body = {**data}
    if items is not None:
        body["items"] = [_text(item) for item in items]
    if limit is not None:
        body["limit"] = limit
    if token is not None:
        body["pageToken"] = token
    return dumps(body, protobuf=False)


def _ranking(fields: Mapping[str, Any]) -> Ranking:
    version = fields["version"]
    return Ranking(
        id=fields["id"],
        variant=fields["variant"],
        items=[
            RankedItem(
                i["key"],
                i["score"],
                i["source"],
                i.get("explored", False),
                _features(i, version),
                _labels(i),
                i.get("pinned", False),
            )
            for i in fields["items"]
        ],
        version=version,
        degraded=fields.get("degraded", False),
        unavailable=fields.get("unavailable", []),
        failed=fields.get("failed", []),
        fallback=fields.get("fallback", False),
        offset=fields.get("offset", 0),
        next_page_token=fields.get("nextPageToken"),
        ignored=fields.get("ignored", []),
        missing={item["key"]: item["reasons"] for item in fields.get("missing", [])},
        causes={item["key"]: [c["detail"] for c in item.get("causes", [])] for item in fields.get("missing", [])},
    )


def _decision(fields: Mapping[str, Any] | None) -> Decision | None:
    if not fields or "outcome" not in fields:
        return None
    shadow, holdout = fields["shadow"], fields.get("holdout")
    return Decision(
        id=fields.get("id", ""),
        outcome=fields["outcome"],
        rule=fields["rule"],
        scores=fields["scores"],
        features=_features(fields, fields["version"]),
        contributions=[
            Contribution(c["model"], c["feature"], c["value"], c["effect"]) for c in fields["contributions"]
        ],
        shadow=shadow
        and Shadow(shadow["outcome"], shadow["rule"], shadow["matched"], shadow["scores"], shadow.get("points")),
        version=fields["version"],
        degraded=fields.get("degraded", False),
        unavailable=fields.get("unavailable", []),
        matched=fields.get("matched", []),
        failed=fields.get("failed", []),
        listed=fields.get("listed"),
        stopped=fields.get("stopped", False),
        holdout=holdout and Holdout(holdout["outcome"], holdout["rule"], holdout["weight"]),
        points=fields.get("points"),
        lookups=[Lookup(x["list"], x["key"], x["entry"], x["values"]) for x in fields.get("lookups", [])],
        features_unavailable=fields.get("featuresUnavailable", False),
    )
