package archive

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"
)

// Failure returns the error that a store reports when an operation on an object fails.
func Failure(s Store, name string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotFound):
		return fmt.Errorf("%s/%s: %w", s, name, err)
	}
	return fmt.Errorf("%w: %s/%s: %w", ErrUnavailable, s, name, err)
}

// Download is the body of an object. It reports read errors as failures of the store.
type Download struct {
	Store Store
	Name  string
	Body  io.Reader
	io.Closer
}

// Read implements [io.Reader].
func (d Download) Read(p []byte) (int, error) {
	n, err := d.Body.Read(p)
	if errors.Is(err, io.EOF) {
		return n, err
	}
	return n, Failure(d.Store, d.Name, err)
}

// Upload reads exactly the bytes of a Put, and lets a store tell the source's errors from its own.
type Upload struct {
	source io.LimitedReader
	err    atomic.Pointer[error] // an HTTP transport may still be reading when a request fails
}

// NewUpload returns the next size bytes of r.
func NewUpload(r io.Reader, size int64) *Upload {
	return &Upload{source: io.LimitedReader{R: r, N: size}}
}

// Read implements [io.Reader].
func (u *Upload) Read(p []byte) (int, error) {
	n, err := u.source.Read(p)
	if err == nil || errors.Is(err, io.EOF) && u.source.N == 0 {
		return n, err
	}
	if errors.Is(err, io.EOF) {
		err = fmt.Errorf("the source of the upload ended %d bytes early", u.source.N)
	}
	u.err.Store(&err)
	return 0, err
}

// Err returns the error of the source, if any.
func (u *Upload) Err() error {
	if err := u.err.Load(); err != nil {
		return *err
	}
	return nil
}
