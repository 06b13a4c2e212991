"""Decisions in the stream app.decisions, which has them in the protobuf JSON mapping."""

import re
from collections.abc import Mapping
from typing import Any

from ._app import Contribution, Decision, Features, Holdout, Lookup, Shadow

TYPE = "granary.app.v1.Decided"


def read_decision(fields: Mapping[str, Any]) -> Decision:
    """Convert a granary.app.v1.Decision to what `decide` returned, less the features."""
    features, holdout = Features(), fields.get("holdout")
    features.version = fields["version"]
    return Decision(
        id=fields.get("id", ""),
        outcome=fields["outcome"],
        rule=fields.get("rule", ""),
        scores={score["model"]: _number(score.get("value")) for score in fields.get("scores", [])},
        features=features,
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
        features_unavailable=True,
    )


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
