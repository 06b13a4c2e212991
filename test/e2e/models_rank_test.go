//go:build models

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

const rankedStore = `
app: store
edition: 2
events:
  catalog: {fields: {item: int, price: double}}
  click: {fields: {list: string, item: int}}
  home: {fields: {visitor: string}}
entities:
  item: {key: item, features: {price: {last: catalog.price}}}
labels:
  clicked: {of: home, by: click.list, item: click.item, otherwise: false, after: 1s}
rank:
  home: {each: item, from: request, score: source.score}
`

// browseStore clicks the cheap items of each list. The last list makes the others mature.
const browseStore = `
import json, random, time, urllib.request
def post(path, **event):
    return json.load(urllib.request.urlopen("http://127.0.0.1:7080/apps/store/" + path, json.dumps(event).encode()))
random.seed(1)
for item in range(50):
    post("events/catalog", item=item, price=item * 1.37)
for n in range(100):
    ranking = post("rank/home?fresh=true", visitor=f"v{n}", items=random.sample(range(50), 10))
    for item in ranking["items"]:
        if int(item["key"]) < random.randrange(30):
            post("events/click", list=ranking["id"], item=item["key"])
time.sleep(1.1)
post("rank/home?fresh=true", items=[1])
`

const trainLightGBM = `
import lightgbm
group = rows.groupby("shown_list", sort=False).size()
lightgbm.LGBMRanker(n_jobs=1, verbose=-1).fit(inputs, rows["clicked"], group=group).booster_.save_model("ranker.txt")
`

const compareRankers = `
import lightgbm, pandas as pd, xgboost
xgb = xgboost.XGBRanker()
xgb.load_model("ranker.json")
shown = pd.read_parquet("scored.parquet")
for variant, model in {"xgb": xgb, "lgb": lightgbm.Booster(model_file="ranker.txt")}.items():
    rows = shown[shown["shown_variant"] == variant]
    want = model.predict(rows[["position", "source_score", "item_price"]].assign(position=1))
    error = abs(rows["shown_score"] - want) / abs(want).clip(1)
    assert len(rows) > 100 and (error < 1e-5).all(), (variant, len(rows), error.max())
    assert rows["position"].corr(rows["item_price"]) > 0.5, variant
`

// TestModelsOfRanking follows the manual: export the shown items, train rankers in Python, and rank with them.
func TestModelsOfRanking(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/sql.md")
	must(t, err)
	s := newShell(t)
	train := regexp.MustCompile("```python\n([^`]*XGBRanker[^`]*)```").FindSubmatch(page)[1]
	for name, text := range map[string]string{"app.yaml": rankedStore, "browse.py": s.remap(browseStore),
		"train.py": string(train) + trainLightGBM, "compare.py": compareRankers} {
		must(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	s.run(`
granary dev --data-dir data &
until granary status 2>/dev/null; do sleep 1; done
granary app apply app.yaml
"$MODELS_PYTHON" browse.py
granary export store_home_shown_features --to shown.parquet
"$MODELS_PYTHON" train.py
sed 's/source.score/{xgb: xgb, lgb: lgb}, split: visitor/' app.yaml >imported.yaml
echo 'models: {xgb: {file: ranker.json}, lgb: {file: ranker.txt}}' >>imported.yaml
granary app apply imported.yaml
"$MODELS_PYTHON" browse.py
granary export store_home_shown_features --to scored.parquet
"$MODELS_PYTHON" compare.py
kill $! && wait
`)
}
