package commands

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestLoadRunApp(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	source, err := os.ReadFile("../../examples/apps/payments/app.yaml")
	if err != nil {
		t.Fatal(err)
	}
	c.Apply(string(source))
	// The run is long enough for a slow machine to send something.
	const run = "payments --rate 100 --batch 5 --streams 1 --for 2s --keys 10 --late 0.3 --duplicates 0.1 --reads 0.2"
	const file = "../../examples/apps/payments/payments.csv"
	bad := filepath.Join(t.TempDir(), "bad.csv")
	err = os.WriteFile(bad, []byte("id,at,card,cents\np1,2024-01-01T00:00:00Z,ada,many\n"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	mixed, report := filepath.Join(dir, "rows.2.csv"), filepath.Join(dir, "old.html")
	const row = "p2,2024-01-01T00:00:00Z,ada,5\n"
	for name, text := range map[string]string{
		mixed: "id,at,card,cents\np1,2024-01-01T00:00:00Z,ada,many\n" + row + row, report: "Passed",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	two := "payments --single --deadline 1m --rate 20 --for 100ms --from " + file + " --from " + mixed + " --rejects "
	for _, test := range []struct {
		args string
		exit int
		want string
	}{
		{run, 0, "verified: the features match"},
		{run + " --hot merchant=1 -o json", 0, `"approximate"`},
		{"payments --single --deadline 1m --rate 50 --for 1s --keys 10", 0, "verified: the features match"},
		{"payments --http --deadline 1m --rate 50 --for 1s --from " + file, 0, "left out      new keys"},
		{"payments --find-capacity --rate 2 --for 1s --warm-up 0 --fail-if max>0s -o json", 4, `"offered_per_second"`},
		{"payments --find-capacity --fail-if throughput<5", 2, "needs upper limits"},
		{"payments --find-capacity --single --callers 1", 2, "--callers would limit"},
		{"payments --where card=nobody --from " + file, 1, "no row"},
		{"payments --from " + bad, 1, "line 2"},
		{two + filepath.Join(dir, "bad.csv"), 0, "skipped 1 bad row; see " + filepath.Join(dir, "bad.2.csv")},
		{two + filepath.Join(dir, "bad.csv"), 0, "left out 1 repeated row"},
		{two + filepath.Join(dir, "rows.csv"), 1, "would overwrite the input"},
		{"payment --report " + report, 1, "unknown app"},
		{"payments --from pament=" + file, 1, `did you mean "payment"`},
		{"payments --keys 5 --from " + file, 2, "cannot be combined with --from"},
		{"payments --map card=pan", 2, "--map requires --from"},
		{"payments --mix pament=1", 2, `did you mean "payment"`},
		{"payments --mix payment=0", 2, "a weight above 0"},
		{"payments --single --batch 5", 2, "no batch size"},
		{"payment", 1, `unknown app "payment"`},
		{"payments --hot merchnat=1", 2, `did you mean "merchant"`},
		{"payments --hot merchant", 2, "want FIELD=FRACTION"},
		{"payments --cardinality card=0", 2, "want FIELD=N"},
		{"payments --skew 0.5", 2, "--skew must be above 1"},
		{"payments --late 2", 2, "fractions from 0 to 1"},
	} {
		var out lockedBuffer
		args := strings.Fields("load run app --timeout 1m --target " + server.Addr() + " " + test.args)
		exit := Run(t.Context(), Environment{Args: args, In: &bytes.Buffer{}, Out: &out, Err: &out,
			Getenv: func(string) string { return "" }})
		if exit != test.exit || !strings.Contains(out.String(), test.want) {
			t.Errorf("%s: exit %d, want %d and %s in:\n%s", test.args, exit, test.exit, test.want, out.String())
		}
	}
	if page, err := os.ReadFile(report); err != nil || !bytes.Contains(page, []byte("No result")) {
		t.Errorf("the report of a run that did not start: %s, %v", page, err)
	}
}
