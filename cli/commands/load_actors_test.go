package commands

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestLoadRunActors(t *testing.T) {
	t.Parallel()
	server, c := testapp.Serve(t)
	c.Apply("app: plain\nedition: 2\nevents:\n  visit: {fields: {page: string}}\n" +
		"entities:\n  page: {key: page, features: {visits: {count: visit}}}\n")
	_, err := c.ApplyApp(t.Context(), &appv1.ApplyAppRequest{
		Source: "app: park\nedition: 2\nactors:\n  gate: {file: gate.star}\n",
		Scripts: map[string]string{"gate.star": `def enter(ctx, age):
    if age < 12:
        reject("too young\x1b[2J")
    return 1 // (age - 99)

def forward(ctx):
    ctx.call("gate/1", "enter", {"age": 99})
`},
	})
	if err != nil {
		t.Fatal(err)
	}
	// The run is long enough for a slow machine to send each outcome.
	const run, mixed = "park --rate 50 --for 1s ", `gate/1 enter {"age": {{if eq seq 1}}5{{else if eq seq 2}}99` +
		`{{else}}30{{end}}}`
	for _, test := range []struct {
		args, call string
		exit       int
		want       string
	}{
		{run, mixed, 0, `(?s)rejected +1\nerrors +1 \(1 Internal SCRIPT_FAILED\).*calls/s.*` +
			`gate.enter +\d+ succeeded, 1 rejected, 1 error\n.*1 × too young\\u001b.*1 × gate.star:4.*division by zero`},
		{run + "-o json --fail-if errors>0", mixed, 4, `"rejected": 1,\s+"errors": 1,\s+"rejection_reasons"`},
		{run + "--fail-if errors>0", `gate/1 enter {"age": 5}`, 0, `errors>0: passed`},
		{run + "--fail-if rejections>50%", `gate/1 enter {"age": 5}`, 4, `measured 100%`},
		{"park --for 1h", `gate/1 enter {"age": 99}`, 1, `nothing was acknowledged: gate.star:4`},
		{run, "gate/2 forward", 0, `warning: the actors have dead letters.*ls granary.actor/park/`},
		{"park --for 1h", `gate/1 entr {"age": 5}`, 2, `did you mean "enter"`},
		{"park --for 1h", `gate/1 enter {"aeg": 5}`, 2, `unknown argument "aeg"`},
		{"prak", "gate/1 enter", 1, `load run actors at .*unknown app "prak"`},
		{"plain", "gate/1 enter", 2, "has no actors"},
		{"park --callers 0", "gate/1 enter", 2, "--callers must be"},
		{"park --profile step:5x10,max", "gate/1 enter", 2, "cannot set a batch size"},
	} {
		var out lockedBuffer
		args := strings.Fields("load run actors --timeout 1m --target " + server.Addr() + " " + test.args)
		exit := Run(t.Context(), Environment{Args: append(args, "--call", test.call), In: &bytes.Buffer{}, Out: &out,
			Err: &out, Getenv: func(string) string { return "" }})
		if exit != test.exit || !regexp.MustCompile(test.want).MatchString(out.String()) {
			t.Errorf("%s: exit %d, want %d and %s in:\n%s", test.args, exit, test.exit, test.want, out.String())
		}
	}
}
