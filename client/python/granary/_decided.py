"""Decisions in the stream app.decisions, which has them in the protobuf JSON mapping."""

import re
from collections.abc import Mapping
from typing import Any

from ._app import Contribution, Decision, Features, Holdout, Lookup, Shadow

TYPE = "granary.app.v1.Decided"


def read_decision(fields: Mapping[str, Any]) -> Decision:
    """Convert a granary.app.v1.Decision to what `decide` returned."""
    holdout = fields.get("holdout")
    return Decision(
        id=fields.get("id", ""),
        outcome=fields["outcome"],
        rule=fields.get("rule", ""),
        scores={score["model"]: _number(score.get("value")) for score in fields.get("scores", [])},
        features=_features(fields),
        contributions=[
            Contribution(c["model"], c["feature"], _value(c.get("value", {})), c.get("effect", 0))
            for c in fields.get("contributions", [])
        ],
        shadow=_shadow(fields),
        version=fields["version"],
        degraded="unavailable" in fields,
        unavailable=fields.get("unavailable", []),
        matched=fields.get("matched", []),
        failed=fields.get("failed", []),
        listed=fields.get("listed"),
        stopped=fields.get("stopped", False),
        holdout=holdout and Holdout(holdout["outcome"], holdout["rule"], holdout["weight"]),
        points=fields.get("points"),
        lookups=[_lookup(lookup) for lookup in fields.get("lookups", [])],
        features_unavailable="row" not in fields,
    )


def _features(fields: Mapping[str, Any]) -> Features:
    names, row = fields.get("features", []), fields.get("row", {})
    features = Features(zip(names, map(_value, row.get("values", [])), strict=False))
    features.version = fields["version"]
    features.approximate = [names[i] for i in row.get("approximate", [])]
    features.incomplete = [names[i] for i in row.get("incomplete", [])]
    features.cut = [names[i] for i in row.get("cut", [])]
    return features


def _shadow(fields: Mapping[str, Any]) -> Shadow | None:
    scores = {score["model"]: _number(score.get("value")) for score in fields.get("scores", []) if "shadow" in score}
    if "shadow" not in fields and not scores:
        return None
    shadow = fields.get("shadow", {**fields, "matched": []})  # without shadow rules, the live result stands
    return Shadow(shadow["outcome"], shadow.get("rule", ""), shadow.get("matched", []), scores, shadow.get("points"))


def _lookup(fields: Mapping[str, Any]) -> Lookup:
    values = dict(zip(fields.get("columns", []), map(_value, fields.get("values", [])), strict=False))
    return Lookup(fields["list"], fields.get("key", ""), fields.get("entry"), values)


def _value(fields: Mapping[str, Any]) -> Any:
    if "intValue" in fields:
        return int(fields["intValue"])
    if "doubleValue" in fields:
        return _number(fields["doubleValue"])
    if "timeValue" in fields:  # protobuf pads the fraction with zeros
        return re.sub(r"(\.\d+?)0+Z", r"\1Z", fields["timeValue"])
    if "listValue" in fields:
        return [_value(element) for element in fields["listValue"].get("values", [])]
    return fields.get("stringValue", fields.get("boolValue"))


def _number(value: float | str | None) -> float | None:
    """Protobuf has infinities and NaN as text, and `decide` as None."""
    return None if isinstance(value, str) else value
