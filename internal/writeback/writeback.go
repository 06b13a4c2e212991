// Package writeback sends large temporary files to the disk as they grow. The kernel would write hundreds of megabytes
// at once, and the fsyncs and reads of calls would wait behind them.
package writeback

import "os"

const (
	// freeBytes stay in the page cache, so that a small file is deleted before it is ever written.
	freeBytes = 8 << 20
	stepBytes = 512 << 10
)

// File is a file whose writes start its writeback.
type File struct {
	*os.File
	credit int
	start  func(*os.File)
}

// New wraps a file.
func New(f *os.File) *File { return &File{File: f, credit: freeBytes, start: start} }

// Write implements [io.Writer].
func (f *File) Write(p []byte) (int, error) {
	defer f.wrote(len(p))
	return f.File.Write(p)
}

// WriteAt implements [io.WriterAt].
func (f *File) WriteAt(p []byte, offset int64) (int, error) {
	defer f.wrote(len(p))
	return f.File.WriteAt(p, offset)
}

func (f *File) wrote(bytes int) {
	f.credit -= bytes
	if f.credit <= 0 {
		f.credit = stepBytes
		f.start(f.File)
	}
}
