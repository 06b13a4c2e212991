package backup_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive/location"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// accessible returns the files and directories under root that grant the group or others any access.
func accessible(t *testing.T, root string) (names []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Mode()&0o077 != 0 {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func (c *cluster) sealActor() {
	c.app.ApplyBox("shop", "state: {}")
	c.app.CallBox("ada", "later", "")
	c.compact()
}

func TestStoredDataIsPrivate(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	root := t.TempDir() + "/new"
	backups, err := location.Open(root + "/backups")
	c := &cluster{t: t, dir: root + "/data", backups: &backup.Repository{Store: backups}}
	c.must(err)
	c.start()
	c.sealActor()
	c.backUp()
	c.stopAndVerify()

	c.must(os.Mkdir(root+"/restored", 0o777))
	_, err = c.backups.Restore(t.Context(), backup.RestoreOptions{Dir: root + "/restored"})
	c.must(err)

	shared, err := location.OpenForNode(root + "/archive")
	c.must(err)
	c.Server = testnode.Serve(t, node.ProcessOptions{Options: node.Options{DataDir: root + "/archiving", Catalog: catalog,
		Archive: node.ArchiveOptions{Shared: shared}}})
	c.app = testapp.New(t, c.Conn)
	c.sealActor()
	c.Stop()

	for _, pattern := range []string{"data/segments/*/*/*.seg", "restored/segments/*/*/*.seg", "archive/*/*/*.seg",
		"backups/chunks/*", "data/turns"} {
		if found, _ := filepath.Glob(filepath.Join(root, pattern)); len(found) == 0 {
			t.Errorf("no file matches %s", pattern)
		}
	}
	if names := accessible(t, root); len(names) > 0 {
		t.Errorf("other users can access %v", names)
	}
}

// Releases up to 0.8.0 left the modes to the umask, and Kubernetes gives a volume's files to the pod's fsGroup.
func TestStartMakesADataDirectoryPrivate(t *testing.T) {
	t.Parallel()
	c := &cluster{t: t, dir: t.TempDir()}
	c.start()
	c.sealActor()
	c.Stop()
	restartShared := func() []string {
		c.must(filepath.WalkDir(c.dir, func(path string, _ fs.DirEntry, _ error) error { return os.Chmod(path, 0o775) }))
		c.start()
		c.Stop()
		return slices.DeleteFunc(accessible(t, c.dir), func(name string) bool { return strings.Contains(name, "/") })
	}
	if names := restartShared(); len(names) > 0 {
		t.Errorf("other users can access %v", names)
	}
	c.must(os.WriteFile(c.dir+"/notes.log", nil, 0o600))
	if names, want := restartShared(), []string{".", "notes.log"}; !slices.Equal(names, want) {
		t.Errorf("with a file of the user, others can access %v, want %v", names, want)
	}
}
