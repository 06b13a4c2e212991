//go:build unix && examples

package e2e

import "testing"

func TestExampleProtoc(t *testing.T) {
	newShell(t).run(`granary proto export proto
protoc -I proto --fatal_warnings -o all.binpb $(find proto -name '*.proto')`)
}
