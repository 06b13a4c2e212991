package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/private"
)

func TestNoNodeJoinsWhileErasuresAreRepeated(t *testing.T) {
	dir := datadir.Dir{FS: private.FS, Path: t.TempDir()}
	if err := os.WriteFile(filepath.Join(dir.Path, string(datadir.Erasing)), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := peerService{dir: dir}.Join(t.Context(), transport.Hello{}, nil)
	if err == nil || !strings.Contains(err.Error(), "repeating erasures") {
		t.Errorf("the join returns %v", err)
	}
}
