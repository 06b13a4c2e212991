package tabular

import (
	"io"
	"os"

	"github.com/granary-dev/granary/internal/extsort"
)

// OpenFile opens a file for [Open], which reads it more than once. A pipe is spooled.
func OpenFile(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
		return f, nil
	}
	defer f.Close()
	return Spool(f)
}

// Spool copies a stream to a temporary file.
func Spool(in io.Reader) (*os.File, error) {
	f, err := extsort.TempFile()
	if err != nil {
		return nil, err
	}
	// Hiding ReadFrom keeps read errors from being reported as write errors.
	if _, err := io.Copy(struct{ io.Writer }{f}, in); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
