"""Continues the manual's example with every type of value, and the errors that users see."""

from typing import Any

from example import store
from feast import Entity, FeatureService, FeatureView, Field, FileSource, ValueType
from feast.types import Array, FeastType, Float64, Int64, String, UnixTimestamp

BIG = 2**53 + 1


def define(name: str, key: str, key_type: ValueType, **features: FeastType) -> FeatureView:
    entity = Entity(name=key, value_type=key_type)
    schema = [Field(name=feature, dtype=dtype) for feature, dtype in features.items()]
    source = FileSource(path="unused.parquet", timestamp_field="at")
    view = FeatureView(name=name, entities=[entity], schema=schema, source=source)
    store.apply([entity, view])
    return view


def read(features: list[str] | FeatureService, *rows: dict[str, Any]) -> dict[str, list[Any]]:
    return store.get_online_features(features, list(rows), full_feature_names=True).to_dict()


def expect_error(feature: str, text: str) -> None:
    try:
        read([feature], {"user": 1})
    except RuntimeError as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"{feature} was served")


user = define(
    "web_shop_user",
    "user",
    ValueType.INT64,
    sales=Int64,
    spend=Float64,
    prices=Array(Float64),
    item=String,
    latest=UnixTimestamp,
    absent=Int64,
)
pair = define("web-shop.pair", "pair_key", ValueType.STRING, sales=Int64)
define("secret_user", "user", ValueType.INT64, sales=Int64)
service = FeatureService(name="both", features=[user[["sales", "spend", "prices", "item", "latest"]], pair])
store.apply([service])

got = read(service, {"user": BIG, "pair_key": f"{BIG}/a%2Fb"}, {"user": 7, "pair_key": "7/c"})
want = {
    "user": [BIG, 7],
    "pair_key": [f"{BIG}/a%2Fb", "7/c"],
    "web_shop_user__sales": [2, 0],
    "web_shop_user__spend": [3.0, None],
    "web_shop_user__prices": [[4.0, 2.0], None],
    "web_shop_user__item": ["é", None],
    "web_shop_user__latest": [200, None],
    "web-shop.pair__sales": [1, 0],
}
assert repr(sorted(got.items())) == repr(sorted(want.items())), got  # 3.0 == 3

expect_error("web_shop_user:absent", "unknown feature")
expect_error("secret_user:sales", "an app that you may read")
