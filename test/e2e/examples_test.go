//go:build unix && examples

package e2e

import (
	"path/filepath"
	"testing"
)

func TestExampleProtoc(t *testing.T) {
	newShell(t).run(`granary proto export proto
protoc -I proto --fatal_warnings -o all.binpb $(find proto -name '*.proto')`)
}

// TestExamplePythonStubs runs the example in the help, and calls a node with the stubs and the client in one program.
// Only the system's Python has the packages that match its protoc.
func TestExamplePythonStubs(t *testing.T) {
	client, err := filepath.Abs("../../client/python")
	must(t, err)
	wantMatches(t, newShell(t).run(`
eval "$(granary proto export --help | grep -E '^  (granary proto export proto|protoc)')"
protoc -I proto --plugin=protoc-gen-grpc="$(command -v grpc_python_plugin)" --grpc_out=. granary/v1/kind.proto
granary dev --data-dir data &
until granary status >/dev/null 2>&1; do sleep 1; done
PYTHONPATH=`+client+` /usr/bin/python3 -B -c '
import granary, grpc
from granary.v1 import event_pb2, kind_pb2, kind_pb2_grpc
stub = kind_pb2_grpc.KindServiceStub(grpc.insecure_channel("127.0.0.1:7080"))
kinds = stub.List(kind_pb2.KindServiceListRequest()).kinds
print("account" in [kind.name for kind in kinds], list(granary.Client("127.0.0.1:7080").sql("SELECT 7")))'
kill $! && wait`), `True \[\(7,\)\]`)
}
