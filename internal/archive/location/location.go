// Package location opens an object store by its URL.
package location

import (
	"errors"
	"net/url"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/archive"
	"github.com/granary-dev/granary/internal/archive/s3"
)

// Open returns the store at a file or s3 URL without contacting it. Errors never quote the URL, which may hold a
// secret by mistake.
func Open(location string) (archive.Store, error) {
	if strings.HasPrefix(location, "s3://") {
		return s3.Open(location, os.Getenv)
	}
	u, err := url.Parse(location)
	if err != nil || !strings.HasPrefix(location, "file:///") || strings.ContainsAny(location, "?#") {
		return nil, errors.New("invalid storage URL: use file:///absolute/path or s3://bucket/prefix")
	}
	return archive.NewDir(vfs.Default, u.Path), nil
}
