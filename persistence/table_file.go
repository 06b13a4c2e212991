package persistence

import (
	"bufio"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const tableBufferBytes = 128 << 10

// tableFile buffers the writes of a table. Pebble alone would make a system call for every 4 KiB.
type tableFile struct {
	vfs.File
	buffer *bufio.Writer
}

func newTableFile(f vfs.File) tableFile {
	return tableFile{f, bufio.NewWriterSize(f, tableBufferBytes)}
}

func (f tableFile) Write(p []byte) (int, error) { return f.buffer.Write(p) }
func (f tableFile) Sync() error                 { return f.flushBefore(f.File.Sync) }
func (f tableFile) SyncData() error             { return f.flushBefore(f.File.SyncData) }
func (f tableFile) Close() error                { return errors.Join(f.buffer.Flush(), f.File.Close()) }

func (f tableFile) SyncTo(length int64) (fullSync bool, _ error) {
	err := f.buffer.Flush()
	if err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f tableFile) flushBefore(sync func() error) error {
	err := f.buffer.Flush()
	if err != nil {
		return err
	}
	return sync()
}
