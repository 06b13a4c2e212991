//go:build unix && examples

package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestExampleProtoc(t *testing.T) {
	newShell(t).run(`granary proto export proto
protoc -I proto --fatal_warnings -o all.binpb $(find proto -name '*.proto')`)
}

// TestExampleGRPCPage runs the Python and Go programs; TestDeployGrpcurl runs the rest. Only the system's Python has
// the packages that match its protoc. The Python client is on its path too, and must not hide the stubs.
func TestExampleGRPCPage(t *testing.T) {
	root, err := filepath.Abs("../..")
	must(t, err)
	s := newShell(t)
	s.install("grpcurl", "")
	s.install("python3", "PYTHONPATH="+shellQuote(root)+`/client/python exec /usr/bin/python3 -B "$@"`)
	script := strings.Replace(shellBlocks(t, "docs/guides/grpc.md"), "../granary", shellQuote(root), 1)
	wantOutput(t, s.run("export GOWORK=off GOSUMDB=off\n"+script),
		"solaris because of alien\napproved: True duplicate: False\np1 approve\nALREADY_EXISTS ID_CONFLICT\n",
		"solaris because of alien\napproved: true duplicate: true\np2 decline\nAlreadyExists ID_CONFLICT\n")
}
