// Package archivetest checks that a store keeps the contract of [archive.Store].
package archivetest

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/granary-dev/granary/persistence/archive"
)

const content = "0123456789"

// Run tests an empty store.
func Run(t *testing.T, s archive.Store) {
	wantNames(t, s, "")
	for _, name := range []string{"a/b/2", "a/1", "a.x", "ab"} {
		for _, data := range []string{"", content} {
			if err := archive.PutBytes(t.Context(), s, name, []byte(data)); err != nil {
				t.Fatal(err)
			}
			if o, err := s.Stat(t.Context(), name); err != nil || o.Name != name || o.Size != int64(len(data)) {
				t.Fatalf("Stat(%s) = %+v, %v", name, o, err)
			}
		}
	}
	failedPuts(t, s)
	ranges(t, s)
	wantNames(t, s, "", "a.x", "a/1", "a/b/2", "ab")
	wantNames(t, s, "a/", "a/1", "a/b/2")
	wantNames(t, s, "a/b", "a/b/2")
	for range 2 {
		if err := s.Delete(t.Context(), "a/1"); err != nil {
			t.Fatal(err)
		}
	}
	wantNames(t, s, "a/", "a/b/2")
	_, getErr := archive.ReadAll(t.Context(), s, "a/1")
	_, statErr := s.Stat(t.Context(), "a/1")
	for _, err := range []error{getErr, statErr} {
		if !errors.Is(err, archive.ErrNotFound) || !strings.Contains(err.Error(), "a/1") {
			t.Errorf("deleted object: %v", err)
		}
	}
}

func failedPuts(t *testing.T, s archive.Store) {
	broken := errors.New("broken source")
	for _, name := range []string{"a/1", "new"} {
		err := s.Put(t.Context(), name, io.MultiReader(strings.NewReader("xy"), iotest.ErrReader(broken)), 3)
		if !errors.Is(err, broken) || errors.Is(err, archive.ErrUnavailable) {
			t.Errorf("Put from a broken source: %v", err)
		}
		if s.Put(t.Context(), name, strings.NewReader("xy"), 3) == nil {
			t.Error("Put accepted a short source")
		}
	}
	for _, name := range []string{"", "a/../x", "a//b", "a/", ".hidden", "a b"} {
		if archive.PutBytes(t.Context(), s, name, nil) == nil || s.Delete(t.Context(), name) == nil {
			t.Errorf("the name %q was accepted", name)
		}
	}
}

func ranges(t *testing.T, s archive.Store) {
	for span, want := range map[[2]int64]string{
		{0, -1}: content, {0, 1}: "0", {3, 2}: "34", {7, -1}: "789", {8, 5}: "89", {4, 0}: "", {20, 5}: "",
	} {
		r, err := s.Get(t.Context(), "a/1", span[0], span[1])
		if err != nil {
			t.Fatalf("Get%v: %v", span, err)
		}
		if got, err := io.ReadAll(r); err != nil || string(got) != want {
			t.Errorf("Get%v = %q, %v; want %q", span, got, err, want)
		}
		r.Close()
	}
}

func wantNames(t *testing.T, s archive.Store, prefix string, want ...string) {
	t.Helper()
	objects, err := s.List(t.Context(), prefix)
	if err != nil || !slices.EqualFunc(objects, want, func(o archive.Object, name string) bool {
		return o.Name == name && o.Size == int64(len(content)) && !o.Modified.IsZero()
	}) {
		t.Errorf("List(%q) = %v, %v; want %v", prefix, objects, err, want)
	}
}
