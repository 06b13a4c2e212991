// Package archive defines the object store that holds sealed history and backups, and implements it on a directory.
//
// An object is either complete and durable or absent.
package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"
)

var (
	// ErrNotFound means that the store is working and does not have the object.
	ErrNotFound = errors.New("object not found")
	// ErrUnavailable wraps every other failure of a store. The operation may be retried.
	ErrUnavailable = errors.New("archive unavailable")
)

// Store is an object store. It is safe for concurrent use. Names must pass [CheckName].
type Store interface {
	// Put atomically creates or replaces an object with the next size bytes of r. It returns an error of r unchanged.
	Put(ctx context.Context, name string, r io.Reader, size int64) error
	// Get reads up to length bytes from offset, or to the end if length is negative.
	Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
	// Stat describes an object.
	Stat(ctx context.Context, name string) (Object, error)
	// List returns the objects whose names start with prefix, sorted by name.
	List(ctx context.Context, prefix string) ([]Object, error)
	// Delete removes an object if it exists.
	Delete(ctx context.Context, name string) error
	// String returns the URL of the store, without credentials.
	String() string
}

// Object describes a stored object.
type Object struct {
	Name     string
	Size     int64
	Modified time.Time
	// Versioned means that the store keeps the contents after Delete. Only Stat sets it.
	Versioned bool
}

var validName = regexp.MustCompile(`^[\w-][\w.=-]*(/[\w-][\w.=-]*)*$`)

// CheckName rejects names that could leave the store or that are not portable between stores.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("invalid object name %.200q: use letters, digits, '.', '_', '=' and '-' between slashes, "+
			"without a leading dot", name)
	}
	return nil
}

// PutBytes stores data as an object.
func PutBytes(ctx context.Context, s Store, name string, data []byte) error {
	return s.Put(ctx, name, bytes.NewReader(data), int64(len(data)))
}

// ReadAll returns the contents of an object.
func ReadAll(ctx context.Context, s Store, name string) ([]byte, error) {
	r, err := s.Get(ctx, name, 0, -1)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}
