"""Trains models with XGBoost and LightGBM, and records what the libraries predict.

Usage: train.py DIRECTORY [--small] [--only xgboost|lightgbm]

Each model NAME.EXTENSION gets NAME.cases, a JSON object with its input names, rows of inputs and predictions, or with
the error that Granary must return. --small writes the few small models that are committed in testdata/models.
"""

import argparse
import json
import pickle
import warnings
from pathlib import Path

import numpy as np
import pandas as pd

parser = argparse.ArgumentParser()
parser.add_argument("directory", type=Path)
parser.add_argument("--small", action="store_true")
parser.add_argument("--only", choices=["xgboost", "lightgbm"])
args = parser.parse_args()

ROUNDS, DEPTH, ROWS = (3, 4, 40) if args.small else (30, 6, 600)
TEXTS = ["shop", "café €", "", "NaN", 'a "b"', "web", "atm"]
rng = np.random.default_rng(1)


def make_frame(n):
    """Returns two-decimal numbers, with and without missing values and zeros, and categories of several types."""

    def category(values, dtype=None):
        codes = rng.integers(-1, len(values), n)
        return pd.Categorical.from_codes(codes, pd.Index(values, dtype=dtype))

    return pd.DataFrame(
        {
            "amount": rng.normal(0, 2, n).round(2),
            "card.age": np.where(rng.random(n) < 0.2, np.nan, rng.normal(1, 2, n).round(2)),
            "channel": category(TEXTS),
            "tries": rng.integers(-2, 3, n).astype(float),
            "constant": pd.Categorical(["same"] * n),
            "mcc": category([5411, -7, 2**24 + 1, 2**24, 0, 1]),
            "zone": category(range(32730, 32800), "uint16"),
        }
    )


def to_codes(frame):
    codes = [c.cat.codes.replace(-1, np.nan) if c.dtype == "category" else c for _, c in frame.items()]
    return np.column_stack(codes).astype(float)


FRAME = make_frame(2000)
MATRIX = to_codes(FRAME)
CATEGORICAL = [i for i, dtype in enumerate(FRAME.dtypes) if dtype == "category"]
filled = np.nan_to_num(MATRIX, nan=4)
signal = np.sin(filled[:, 0]) + (filled[:, 1] > 1.5) + (filled[:, 3] == 0) + (filled[:, [2, 5, 6]] % 3 == 0).sum(axis=1)
REAL = signal - 2 + rng.normal(0, 0.3, len(signal))
BINARY, POSITIVE = (REAL > 0.3).astype(int), np.exp(REAL / 2)
GROUPS = [20] * 100


def test_inputs(train, splits):
    """Returns new rows like train's. Some have a value on or beside a threshold, or one that training never saw."""
    frame = make_frame(ROWS)
    matrix = to_codes(frame)
    numeric = [i for i in range(matrix.shape[1]) if i not in CATEGORICAL]
    splits = [(column, value) for column, value in splits if column in numeric and abs(value) < 1e30]
    is_frame = isinstance(train, pd.DataFrame)
    for row in matrix[: ROWS // 2] if splits else []:
        for column, value in (splits[i] for i in rng.integers(len(splits), size=3)):
            row[column] = rng.choice([value, value, np.nextafter(value, -np.inf), np.nextafter(value, np.inf)])
    for row in matrix[ROWS // 4 : 3 * ROWS // 4]:
        row[rng.choice(numeric)] = rng.choice([np.nan, 0, -0.0, 1e-36, -1e-36, 1e30, -1e30])
        row[rng.choice(CATEGORICAL)] = rng.choice([np.nan, -1, -0.5, 0.5, 3.9, 31, 32, 64, 1000, 2**24, 2**32, 1e30])
    if not is_frame:
        return matrix
    for column in numeric:
        frame[frame.columns[column]] = matrix[:, column]
    return frame


def record(name, rows, scores, effects=None):
    is_frame = isinstance(rows, pd.DataFrame)
    cases = {
        "names": list(rows.columns) if is_frame else [""] * rows.shape[1],
        "rows": [[None if pd.isna(x) else x for x in row] for row in np.asarray(rows.astype(object)).tolist()],
        "scores": scores.tolist(),
        "effects": None if effects is None else effects[:, :-1].tolist(),
    }
    (args.directory / f"{name}.cases").write_text(json.dumps(cases, separators=(",", ":")) + "\n")


def refused(name, error):
    (args.directory / f"{name}.cases").write_text(json.dumps({"error": error}) + "\n")


def xgboost_models():
    import xgboost as xgb

    version = tuple(int(part) for part in xgb.__version__.split(".")[:2])
    base = {"nthread": 1, "max_depth": DEPTH, "tree_method": "hist", "seed": 1}
    # Older files do not store the categories, so such a model takes their codes.
    frame = FRAME if version >= (3, 1) else MATRIX
    types = ["c" if i in CATEGORICAL else "q" for i in range(MATRIX.shape[1])]

    def matrix(data, label=None, categorical=True):
        given = types if categorical and not isinstance(data, pd.DataFrame) else None
        return xgb.DMatrix(data, label, feature_types=given, enable_categorical=True, nthread=1)

    def save(name, model):
        for extension in ("json", "ubj"):
            model.save_model(args.directory / f"{name}.{extension}")
        return args.directory / f"{name}.json"

    def inputs(data, booster):
        model = json.loads(booster.save_raw("json"))["learner"]["gradient_booster"]
        trees = model.get("gbtree", model)["model"]["trees"]
        return test_inputs(data, [s for t in trees for s in zip(t["split_indices"], t["split_conditions"])])

    def train(name, label, data=frame, categorical=True, error=None, rounds=ROUNDS, stopping=False, **params):
        name = "xgboost-" + name.replace(":", "-")
        early = {"evals": [(matrix(data, 1 - label), "test")], "early_stopping_rounds": 3} if stopping else {}
        examples = matrix(data, label, categorical)
        if params.get("objective", "").startswith("rank:"):
            examples.set_group(GROUPS)
        model = xgb.train(base | params, examples, rounds, verbose_eval=False, **early)
        model = xgb.Booster({"nthread": 1}, model_file=save(name, model))
        if error:
            return refused(name, error)
        rows = inputs(data, model)
        test = matrix(rows, categorical=categorical)
        record(name, rows, model.predict(test), model.predict(test, pred_contribs=True, approx_contribs=True))

    train("frame", BINARY, objective="binary:logistic")
    train("dart", POSITIVE, MATRIX, objective="reg:gamma", booster="dart", rate_drop=0.5, one_drop=1)

    # The validation labels are inverted, so the first iteration is the best.
    stopping = {"n_estimators": 9, "early_stopping_rounds": 1, "num_parallel_tree": 2, "subsample": 0.8}
    wrapper = xgb.XGBClassifier(n_jobs=1, max_depth=DEPTH, **stopping)
    wrapper.fit(MATRIX, BINARY, eval_set=[(MATRIX, 1 - BINARY)], verbose=False)
    loaded = xgb.XGBClassifier(n_jobs=1)
    loaded.load_model(save("xgboost-sklearn-stopped", wrapper))
    rows = inputs(MATRIX, loaded.get_booster())
    record("xgboost-sklearn-stopped", rows, loaded.predict_proba(rows)[:, 1])
    train("ranker", BINARY, MATRIX, objective="rank:ndcg")
    if args.small:
        return

    for objective in ("rank:pairwise", "rank:ndcg", "rank:map"):
        train(objective, BINARY, objective=objective)
        train(objective + "-base", BINARY, MATRIX, objective=objective, base_score=0.3)
    for objective in ("binary:logistic", "binary:logitraw", "binary:hinge", "reg:logistic"):
        train(objective, BINARY, MATRIX, objective=objective)
    for objective in ("reg:squarederror", "reg:pseudohubererror", "reg:absoluteerror"):
        train(objective, REAL, objective=objective)
    for objective in ("reg:squaredlogerror", "count:poisson", "reg:gamma", "reg:tweedie"):
        train(objective, POSITIVE, objective=objective)
    if version >= (2, 0):
        train("quantile", REAL, objective="reg:quantileerror", quantile_alpha=0.9)
        train("quantiles", REAL, objective="reg:quantileerror", quantile_alpha=[0.1, 0.9], error="multi-target")
    train("pruned", BINARY, MATRIX, categorical=False, objective="binary:logistic", tree_method="exact", gamma=5)
    train("leaves-only", REAL, gamma=1e9)
    train("one-hot", REAL, MATRIX, max_cat_to_onehot=100)
    train("forest", REAL, num_parallel_tree=5, subsample=0.6, rounds=2)
    train("base-score", BINARY, objective="binary:logistic", base_score=0.9999, max_delta_step=2)
    train("booster-stopped", BINARY, objective="binary:logistic", stopping=True)
    train("large", BINARY, objective="binary:logistic", rounds=1000, eta=0.02, min_child_weight=0)
    train("multiclass", BINARY, objective="multi:softprob", num_class=3, rounds=1, error="multiclass")
    train("targets", np.column_stack([REAL, REAL]), rounds=1, error="multi-target")
    train("survival", POSITIVE, objective="survival:cox", rounds=1, error='"survival:cox" is not supported')
    train("linear", REAL, MATRIX, categorical=False, booster="gblinear", rounds=1, error="gblinear")

    booster = wrapper.get_booster()
    (args.directory / "xgboost-pickle.pkl").write_bytes(pickle.dumps(booster))
    refused("xgboost-pickle", "pickle")
    for form in ("text", "json"):
        booster.dump_model(args.directory / f"xgboost-dump.{form}", dump_format=form)
    refused("xgboost-dump", "dump of trees")
    (args.directory / "xgboost-config.json").write_text(booster.save_config())
    refused("xgboost-config", "not an XGBoost model")
    if version < (3, 0):
        (args.directory / "xgboost-binary.bin").write_bytes(booster.save_raw("deprecated"))
        refused("xgboost-binary", "old binary format")


def lightgbm_models():
    import lightgbm as lgb

    base = {"num_threads": 1, "verbose": -1, "num_leaves": 2**DEPTH, "seed": 1, "min_data_per_group": 10}

    def check(name, model, data, error=None):
        name = "lightgbm-" + name
        path = args.directory / f"{name}.txt"
        model.save_model(path)
        if error:
            return refused(name, error)
        lines = [line.partition("=") for line in path.read_text().splitlines()]
        columns, thresholds = (
            [float(word) for k, _, words in lines if k == key for word in words.split()]
            for key in ("split_feature", "threshold")
        )
        rows = test_inputs(data, [(int(column), value) for column, value in zip(columns, thresholds)])
        if isinstance(data, pd.DataFrame):
            rows["channel"] = rows["channel"].cat.rename_categories({"atm": "unseen"})
            rows["mcc"] = rows["mcc"].cat.rename_categories({1: 2})
        record(name, rows, lgb.Booster(model_file=path).predict(rows, num_threads=1))

    def train(name, label, data=FRAME, error=None, categorical=None, group=None, rounds=ROUNDS, **params):
        categorical = categorical or ("auto" if isinstance(data, pd.DataFrame) else CATEGORICAL)
        dataset = lgb.Dataset(data, label, categorical_feature=categorical, group=group)
        model = lgb.train(base | params, dataset, rounds)
        check(name, model, data, error)
        return model

    model = train("frame", BINARY, objective="binary", sigmoid=0.7)
    train("zero-missing", REAL, MATRIX, objective="regression", zero_as_missing=True, reg_sqrt=True)
    train("forest", POSITIVE, MATRIX, objective="poisson", boosting="rf", bagging_freq=1, bagging_fraction=0.6)
    train("ranker", BINARY, MATRIX, objective="lambdarank", group=GROUPS, sigmoid=0.7)
    if args.small:
        return

    for objective in ("lambdarank", "rank_xendcg"):
        train(objective, BINARY, objective=objective, group=GROUPS)
    for objective in ("binary", "cross_entropy", "cross_entropy_lambda"):
        train(objective, BINARY, MATRIX, objective=objective)
    for objective in ("regression", "regression_l1", "huber", "fair", "quantile", "mape"):
        train(objective, REAL, objective=objective)
        train(objective + "-sqrt", REAL, objective=objective, reg_sqrt=True, rounds=5)
    for objective in ("poisson", "gamma", "tweedie"):
        train(objective, POSITIVE, objective=objective)
    train("no-missing", REAL, MATRIX, use_missing=False)
    train("dart", BINARY, objective="binary", boosting="dart")
    train("binary-forest", BINARY, objective="binary", boosting="rf", bagging_freq=1, bagging_fraction=0.6)
    train("leaves-only", REAL, min_gain_to_split=1e9)
    train("multiclass", BINARY, objective="multiclass", num_class=3, rounds=1, error="multiclass")
    train("linear", REAL, linear_tree=True, rounds=2, error="linear trees")
    ordered = FRAME.assign(channel=FRAME["channel"].cat.as_ordered())
    train("ordered", REAL, ordered, rounds=1, error="which features")
    # The only list of categories is that of an ordered column, and the only categorical feature is another column.
    swapped = pd.DataFrame({"mcc": FRAME["mcc"].cat.as_ordered(), "tries": FRAME["tries"].astype(int) + 2})
    train("swapped", REAL, swapped, categorical=["tries"], rounds=1, error="numeric pandas categories")
    train("declared", REAL, categorical=[2, 3, 4, 5, 6], rounds=1, error="which features")
    (args.directory / "lightgbm-dump.json").write_text(json.dumps(model.dump_model()))
    refused("lightgbm-dump", "dump_model")

    wrapper = lgb.LGBMClassifier(n_jobs=1, verbose=-1)
    wrapper.fit(FRAME, BINARY, eval_set=[(FRAME, 1 - BINARY)], callbacks=[lgb.early_stopping(3, verbose=False)])
    check("sklearn-stopped", wrapper.booster_, FRAME)
    if int(lgb.__version__.split(".")[0]) >= 4:
        train("custom", REAL, objective=lambda scores, data: (scores - data.get_label(), np.ones(len(scores))))


warnings.simplefilter("ignore")
args.directory.mkdir(parents=True, exist_ok=True)
if args.only != "lightgbm":
    xgboost_models()
if args.only != "xgboost":
    lightgbm_models()
