package commands

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// slowReply does something else before it answers a question.
type slowReply struct {
	io.Reader
	meanwhile func()
}

func (r slowReply) Read(p []byte) (int, error) {
	r.meanwhile()
	return r.Reader.Read(p)
}

func TestHarmfulApplyNeedsAConfirmation(t *testing.T) {
	t.Parallel()
	server, console := testapp.Serve(t)
	const own = `
app: a
events: {e: {fields: {k: int}}}
entities: {x: {key: k, features: {n: {count: e}}}}
decide:
  e:
    rules:
      - {name: own, when: k == 1, then: decline}
`
	const theirs = own + "      - {name: theirs, when: k == 2, then: decline}\n"
	path := filepath.Join(t.TempDir(), "app.yaml")
	variables := map[string]string{"USER": "ada"}
	// Without keys, there is no terminal.
	expect := func(command, file string, keys io.Reader, exit int, want string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		args := strings.Fields("app " + strings.Replace(command, "FILE", path, 1) + " --timeout 1m --target " + server.Addr())
		got := runOn(t.Context(), cli.Screen{InTerminal: keys != nil, ErrTerminal: keys != nil}, Environment{
			Args: args, In: keys, Out: &out, Err: &out,
			Getenv: func(name string) string { return variables[name] }})
		if got != exit || !strings.Contains(out.String(), want) {
			t.Fatalf("%s: exit %d with %s\nwant exit %d with %q", command, got, &out, exit, want)
		}
	}
	typed := strings.NewReader
	expect("apply FILE --if-version 0 -m first", own, typed(""), ExitDone, "applied version 1")
	expect("history a -o json", "", nil, ExitDone, `"author":"ada","status":"active","message":"first"`)
	expect("apply FILE -m "+strings.Repeat("x", 257), own, nil, ExitFailed, "at most 256 bytes")
	expect("apply FILE", strings.Replace(own, "decline", "declin", 1), typed("n\n"), ExitFailed, "declin")
	undecided, _, _ := strings.Cut(own, "decide:")
	expect("apply FILE", undecided, typed("n\n"), ExitFailed, "no longer decided, so no rule or block stops them\nReplace")
	expect("apply FILE", undecided, nil, ExitFailed, "harm: e events are no longer decided")
	expect("apply FILE -o json", undecided, nil, ExitFailed, `"reason":"CONFIRMATION_REQUIRED"`)

	console.Apply(theirs)
	const undoes = "undoes changes of version 2 by a console or API user: rule e.theirs\n"
	expect("apply FILE", own, typed("\n"), ExitFailed, undoes+"Replace version 2 of a?")
	expect("apply FILE", own, nil, ExitFailed, undoes)
	expect("apply FILE --dry-run", own, nil, ExitDone, undoes)
	expect("apply FILE --if-version 1", own, nil, ExitFailed, "is at version 2, not 1")
	expect("apply FILE --if-version 1", own, nil, ExitFailed, "granary app history")
	delete(variables, "USER")
	expect("apply FILE --dry-run", own, nil, ExitDone, undoes)
	variables["USER"] = "ada"
	expect("apply FILE", strings.Replace(theirs, "k == 1", "k == 3", 1), typed(""), ExitDone, "applied version 3")

	late := slowReply{typed("y\n"), func() { console.Apply(theirs) }}
	expect("apply FILE", own, late, ExitFailed, "is at version 4, not 3")
	expect("apply FILE", own, typed("y\n"), ExitDone, "applied version 5")
	expect("apply FILE --yes", undecided, nil, ExitDone, "harm: e events are no longer decided")
	expect("rollback a", "", nil, ExitDone, "applied version 7 of a (the file of version 5)")
	expect("rollback a", "", nil, ExitDone, "applied version 8 of a (the file of version 4)")
}
