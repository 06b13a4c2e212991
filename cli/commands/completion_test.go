package commands

import (
	"bytes"
	"io"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/test/testkit"
)

// setDefaultTarget keeps the commands from the real default address.
func setDefaultTarget(t *testing.T, cmd *cobra.Command, address string) {
	if flag := cmd.PersistentFlags().Lookup("target"); flag != nil {
		err := flag.Value.Set(address)
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range cmd.Commands() {
		setDefaultTarget(t, c, address)
	}
}

func TestCompletionReadsTheEnvironment(t *testing.T) {
	t.Parallel()
	s, flags, _ := startWithRoles(t)
	s.expect("app apply -"+flags, strings.Replace(tinyApp, "app: a", "app: shop", 1), "applied version 1 of shop")
	_, certsDir, _ := strings.Cut(flags, "--certs-dir ")
	other := s.targetOf("http")
	for _, c := range []struct{ line, byDefault, variable, want string }{
		{"app show s", other, s.target, "shop"},
		{"grain get granary.e", other, s.target, "granary.entity/"},
		{"app show --target " + s.target + " s", other, other, "shop"},
		{"app show s", s.target, "", "shop"},
		{"app show s", s.target, "invalid", ""},
	} {
		variables := map[string]string{"GRANARY_TARGET": c.variable, "GRANARY_CERTS_DIR": certsDir}
		env := Environment{Out: io.Discard, Err: io.Discard, Getenv: func(name string) string { return variables[name] }}
		root := newRoot(newApp(env), env)
		setDefaultTarget(t, root, c.byDefault)
		var out bytes.Buffer
		root.SetOut(&out)
		root.SetErr(io.Discard)
		root.SetArgs(strings.Fields(cobra.ShellCompRequestCmd + " " + c.line))
		err := root.ExecuteContext(t.Context())
		offered, _, _ := strings.Cut(out.String(), ":")
		if err != nil || !strings.Contains(offered, c.want) || c.want == "" && offered != "" {
			t.Errorf("%s with GRANARY_TARGET=%s: got %q and %v, want %q", c.line, c.variable, offered, err, c.want)
		}
	}
}

// Cobra keeps the flags that have completions for ever, and with them all that their commands refer to.
func TestRunKeepsNothing(t *testing.T) {
	out := new(bytes.Buffer)
	kept := weak.Make(out)
	code := Run(t.Context(), Environment{Args: []string{"version"}, Out: out, Err: io.Discard,
		Getenv: func(string) string { return "" }})
	if code != ExitDone {
		t.Fatalf("exit code %d", code)
	}
	testkit.Eventually(t, "the collection of the command's output", func() bool {
		runtime.GC()
		return kept.Value() == nil
	})
}
