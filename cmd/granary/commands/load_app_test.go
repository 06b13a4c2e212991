package commands

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/testkit/testapp"
)

func TestLoadRunApp(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	source, err := os.ReadFile("../../../examples/apps/payments/app.yaml")
	if err != nil {
		t.Fatal(err)
	}
	c.Apply(string(source))
	// The run is long enough for a slow machine to send something.
	const run = "payments --rate 100 --batch 5 --streams 1 --for 2s --keys 10 --late 0.3 --duplicates 0.1 --reads 0.2"
	for _, test := range []struct {
		args string
		exit int
		want string
	}{
		{run, 0, "verified: the features match"},
		{run + " --hot merchant=1 -o json", 0, `"approximate"`},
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
}
