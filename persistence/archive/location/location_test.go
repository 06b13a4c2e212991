package location

import (
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/persistence/archive"
)

func TestDirectories(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", "/home/ada")
	for location, want := range map[string]string{
		"file:///mnt/a%20b": "/mnt/a b", "/mnt/a%20b#1": "/mnt/a%20b#1", "~/backups": "/home/ada/backups",
		"backups/": dir + "/backups", "./10:30": dir + "/10:30", ".": dir,
	} {
		if s, err := Open(location); err != nil || s.String() != "file://"+want {
			t.Errorf("Open(%q) = %v, %v; want %s", location, s, err, want)
		}
	}
	for _, location := range []string{
		"", "gs://secret", "S3://secret", "s3:/secret", "file://secret", "file:///a?secret", "user@host:secret",
		"bucket/prefix?secret", " s3://secret", "~secret",
	} {
		if s, err := Open(location); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("Open(%q) = %v, %v", location, s, err)
		}
	}
}

func TestOnlyExportsFollowTheUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	for _, c := range []struct {
		open func(string) (archive.Store, error)
		want fs.FileMode
	}{{Open, 0o600}, {OpenForNode, 0o600}, {OpenForExport, 0o644}} {
		dir := t.TempDir()
		s, err := c.open(dir)
		if err == nil {
			err = archive.PutBytes(t.Context(), s, "object", nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(dir + "/object"); err != nil || info.Mode() != c.want {
			t.Errorf("got %v, %v; want the mode %v", info, err, c.want)
		}
	}
}
