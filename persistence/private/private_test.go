package private

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectModes(t *testing.T, dir string, want map[string]fs.FileMode) {
	t.Helper()
	for name, mode := range want {
		info, err := os.Stat(filepath.Join(dir, name))
		must(t, err)
		if got := info.Mode() &^ fs.ModeDir; got != mode {
			t.Errorf("%s has the mode %v, want %v", name, got, mode)
		}
	}
}

func TestFSIgnoresTheUmask(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	dir := t.TempDir()
	must(t, FS.MkdirAll(dir+"/a/b", 0o777))
	must(t, os.WriteFile(dir+"/replaced", []byte("old"), 0o666))
	must(t, os.Link(dir+"/replaced", dir+"/link"))
	for _, name := range []string{"created", "replaced"} {
		f, err := FS.Create(filepath.Join(dir, name), vfs.WriteCategoryUnspecified)
		must(t, err)
		must(t, f.Close())
	}
	f, err := FS.OpenReadWrite(dir+"/opened", vfs.WriteCategoryUnspecified)
	must(t, err)
	must(t, f.Close())
	lock, err := FS.Lock(dir + "/lock")
	must(t, err)
	must(t, lock.Close())
	expectModes(t, dir, map[string]fs.FileMode{
		"a": 0o700, "a/b": 0o700, "created": 0o600, "replaced": 0o600, "opened": 0o600, "lock": 0o600})
	for name, want := range map[string]string{"replaced": "", "link": "old"} {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s holds %q, want %q", name, got, want)
		}
	}
}

func ownsData(name string) bool { return strings.HasPrefix(name, "data") }

func TestRestrict(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	for name, c := range map[string]struct {
		other         string
		before, after fs.FileMode
	}{
		"own directory":  {"data-more", 0o755, 0o700},
		"own volume":     {"lost+found", 0o775 | fs.ModeSetgid, 0o700 | fs.ModeSetgid},
		"with user file": {"notes", 0o755, 0o755},
		"sticky":         {"data-more", 0o777 | fs.ModeSticky, 0o777 | fs.ModeSticky},
	} {
		t.Run(name, func(t *testing.T) {
			dir, outside := t.TempDir(), t.TempDir()
			must(t, os.WriteFile(dir+"/data-file", nil, 0o666))
			must(t, os.Mkdir(dir+"/data-dir", 0o775))
			must(t, os.Mkdir(filepath.Join(dir, c.other), 0o755))
			must(t, os.WriteFile(outside+"/target", nil, 0o644))
			must(t, os.Symlink(outside+"/target", dir+"/data-link"))
			must(t, os.Chmod(dir, c.before))
			must(t, Restrict(dir, ownsData))
			want := map[string]fs.FileMode{".": c.after, "data-file": 0o600, "data-dir": 0o700, "data-link": 0o644}
			if !ownsData(c.other) {
				want[c.other] = 0o755
			}
			expectModes(t, dir, want)
		})
	}
}

// The root of a Kubernetes volume belongs to root, and the pod has access through its fsGroup.
func TestRestrictInADirectoryOfAnotherUser(t *testing.T) {
	const user = 10001
	if os.Geteuid() != 0 {
		t.Skip("only root can create files for another user")
	}
	dir := t.TempDir()
	t.Chdir(dir) // the user cannot pass through its parent
	must(t, os.Chmod(dir, 0o777))
	for _, name := range []string{"data-own", "data-foreign"} {
		must(t, os.WriteFile(name, nil, 0o600))
		must(t, os.Chmod(name, 0o664))
	}
	if err := os.Chown("data-own", user, user); err != nil {
		t.Skip("this user namespace has no other user:", err)
	}
	restrictAsUser := func() error {
		must(t, syscall.Seteuid(user))
		defer func() { must(t, syscall.Seteuid(0)) }()
		return Restrict(".", ownsData)
	}
	if restrictAsUser() == nil {
		t.Error("a file has stayed readable without an error")
	}
	must(t, os.Remove("data-foreign"))
	must(t, restrictAsUser())
	expectModes(t, dir, map[string]fs.FileMode{".": 0o777, "data-own": 0o600})
}
