package persistence

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// pageBytes is the unit in which the system reads and writes a file.
const pageBytes = 4096

// logs is the file system of a store that writes the log in whole pages.
type logs struct {
	vfs.FS
	made  atomic.Int64 // log files so far: one with each table in memory
	bytes atomic.Int64 // of the newest
}

// pages is a log file. What is written to it ends with a whole page, zeros behind the data. Log files are used again: of a page that is
// written in part only, the system must read the rest from the disk first, if it has let go of it since the file was written last, and each
// commit waits for that (docs/adr/0010). Pebble takes zeros behind the last record for the end of the log.
type pages struct {
	vfs.File
	of  *logs
	at  int64 // where the next write begins
	buf []byte
}

// Unwrap implements [vfs.FS].
func (l *logs) Unwrap() vfs.FS { return l.FS }

// Create implements [vfs.FS].
func (l *logs) Create(name string, what vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.Create(name, what)
	if err != nil || what != "pebble-wal" {
		return f, err
	}
	return l.next(f), nil
}

// ReuseForWrite implements [vfs.FS].
func (l *logs) ReuseForWrite(oldname, newname string, what vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := l.FS.ReuseForWrite(oldname, newname, what)
	if err != nil {
		return nil, err
	}
	return l.next(f), nil
}

func (l *logs) next(f vfs.File) vfs.File {
	l.made.Add(1)
	l.bytes.Store(0)
	return &pages{File: f, of: l}
}

// Write implements [vfs.File].
func (f *pages) Write(data []byte) (int, error) {
	f.buf = append(f.buf[:0], data...)
	if part := (f.at + int64(len(data))) % pageBytes; part > 0 {
		f.buf = append(f.buf, make([]byte, pageBytes-part)...)
	}
	n, err := f.File.WriteAt(f.buf, f.at)
	n = min(n, len(data))
	f.at += int64(n)
	f.of.bytes.Add(int64(n))
	return n, err
}
