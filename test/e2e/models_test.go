//go:build models

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// compareScores sends events, and compares each imported score with the library's on the decision's own features.
const compareScores = `
import json, subprocess
import pandas as pd, xgboost
model = xgboost.XGBClassifier()
model.load_model("xgb.json")
scores = set()
for n in range(40):
    event = {"id": f"n{n}", "card": f"c{n * 3}", "shop": f"s{n}", "amount": 20.37 * n}
    reply = subprocess.check_output(
        ["curl", "-fsS", "127.0.0.1:7080/apps/payments/events/payment", "-d", json.dumps(event)])
    decision = json.loads(reply)
    row = event | {name.replace(".", "_"): value for name, value in decision["features"].items()}
    want = model.predict_proba(pd.DataFrame([row])[model.feature_names_in_].astype(float))[0, 1]
    assert abs(decision["scores"]["theirs"] - want) < 1e-5, (decision, want)
    scores.add(want > 0.5)
assert scores == {True, False}
`

// TestModelsRoundTrip follows the manual: export a training set, train in Python, and apply the file.
func TestModelsRoundTrip(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/decisions.md")
	must(t, err)
	s := newShell(t)
	train := regexp.MustCompile("(?ms)^```python\n(.*?)^```$").FindSubmatch(page)[1]
	must(t, os.WriteFile(filepath.Join(s.dir, "train.py"), train, 0o600))
	must(t, os.WriteFile(filepath.Join(s.dir, "compare.py"), []byte(s.remap(compareScores)), 0o600))
	s.run(strings.Replace(generatedAppScript, "kill $!", `
"$MODELS_PYTHON" train.py
sed 's/^models:/&\n  theirs: {file: xgb.json, shadow: true}/' app.yaml >imported.yaml
granary app apply imported.yaml
"$MODELS_PYTHON" compare.py
kill $!`, 1))
}
