// Package location opens an object store by its path or URL.
package location

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/userpath"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/s3"
	"github.com/granary-dev/granary/persistence/private"
)

// mistypedURL matches what must not become a local directory by accident: gs://b, s3:/b, host:path and b/p?region=r.
var mistypedURL = regexp.MustCompile(`^[^/]*:|\?`)

var errInvalid = errors.New("invalid storage URL or path: use /path, ./path, file:///path or s3://bucket/prefix")

// Open returns the store at a path, or a file or s3 URL, without contacting it. It is for commands, and retries
// through an outage of up to a minute. Errors never quote the location, which may hold a secret by mistake. In a
// directory, only the owner can access what the store creates.
func Open(location string) (archive.Store, error) { return open(location, private.FS, time.Minute) }

// OpenForExport is [Open] for files that are meant for other programs, so the umask decides who can read them.
func OpenForExport(location string) (archive.Store, error) {
	return open(location, vfs.Default, time.Minute)
}

// OpenForNode is [Open] with only a few retries, because a node repeats its work and a client may be waiting.
func OpenForNode(location string) (archive.Store, error) { return open(location, private.FS, 0) }

func open(location string, files vfs.FS, retryFor time.Duration) (archive.Store, error) {
	if strings.HasPrefix(location, "s3://") {
		return s3.Open(location, os.Getenv, retryFor)
	}
	path, err := directory(location)
	if err != nil {
		return nil, err
	}
	return archive.NewDir(files, path), nil
}

func directory(location string) (string, error) {
	if strings.HasPrefix(location, "file:///") {
		u, err := url.Parse(location)
		if err != nil || strings.ContainsAny(location, "?#") {
			return "", errInvalid
		}
		return u.Path, nil
	}
	if location == "" || !filepath.IsAbs(location) && mistypedURL.MatchString(location) {
		return "", errInvalid
	}
	path, err := userpath.Expand(location)
	if err != nil {
		return "", err
	}
	return filepath.Abs(path)
}
