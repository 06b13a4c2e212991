package commands

import (
	"bytes"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/user"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func TestAskOfAQueryNamesTheCommand(t *testing.T) {
	server := testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{Catalog: testapp.Catalog(user.Kind.MustDefine()), Shards: 1}})
	var out bytes.Buffer
	code := Run(t.Context(), Environment{
		Args: []string{"ask", "user/bob", "Recommend", "{}", "--timeout", "1m", "--target", server.Addr()},
		In:   strings.NewReader(""), Out: &out, Err: &out, Getenv: func(string) string { return "" },
	})
	if code != ExitFailed || !strings.Contains(out.String(), "granary grain query KIND/KEY Recommend\n") {
		t.Errorf("exit %d: %s", code, out.String())
	}
}
