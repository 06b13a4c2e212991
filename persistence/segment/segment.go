package segment

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
)

// Info describes a segment in a manifest.
type Info struct {
	Name     string
	Size     int64
	Checksum uint64
	// First and Last are log indexes.
	First, Last uint64
	// MinTime and MaxTime bound the journal times of the records, in Unix microseconds. Both are 0 without records.
	MinTime, MaxTime int64
}

// Entry is a committed Raft entry. A fenced entry has no data.
type Entry struct {
	Index, Term uint64
	Type        byte
	Data        []byte
	// Rewritten marks data that [Rewrite] has changed. OriginalCRC then continues the shard's digest chain.
	Rewritten   bool
	OriginalCRC [4]byte
}

// HasRecords reports whether Data is a journal entry.
func (e *Entry) HasRecords() bool { return e.Type == 0 && len(e.Data) > 0 }

// DamageError reports a segment that is missing or does not have the expected contents.
type DamageError struct {
	Object string
	Err    error
}

// Error names the object.
func (e *DamageError) Error() string {
	if errors.Is(e.Err, archive.ErrNotFound) {
		return fmt.Sprintf("segment %s is missing from the archive", e.Object)
	}
	return fmt.Sprintf("segment %s is corrupt: %v", e.Object, e.Err)
}

// Unwrap returns the cause and [entry.ErrCorrupt].
func (e *DamageError) Unwrap() []error { return []error{e.Err, entry.ErrCorrupt} }

func (i Info) damaged(format string, args ...any) error {
	return &DamageError{Object: i.Name, Err: fmt.Errorf(format, args...)}
}

func (i Info) get(ctx context.Context, store archive.Store, offset, length int64) (io.ReadCloser, error) {
	r, err := store.Get(ctx, i.Name, offset, length)
	if errors.Is(err, archive.ErrNotFound) {
		err = &DamageError{Object: i.Name, Err: err}
	}
	return r, err
}

// Verify reads a whole segment and compares its size and checksum with info.
func Verify(ctx context.Context, store archive.Store, info Info) error {
	r, err := info.get(ctx, store, 0, -1)
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = io.Copy(io.Discard, Checked(r, info))
	return err
}

// Copy copies a segment between stores. A damaged source leaves dst unchanged.
func Copy(ctx context.Context, dst, src archive.Store, info Info) error {
	r, err := info.get(ctx, src, 0, -1)
	if err != nil {
		return err
	}
	defer r.Close()
	return dst.Put(ctx, info.Name, Checked(r, info), info.Size)
}

// Checked passes on the bytes of a segment. If they do not match info, it fails before returning the last of them.
func Checked(r io.Reader, info Info) io.Reader {
	return &checked{info: info, body: io.LimitedReader{R: r, N: info.Size - checksumBytes}, hash: xxhash.New()}
}

type checked struct {
	info Info
	body io.LimitedReader
	hash *xxhash.Digest
	end  io.Reader // the stored checksum, once it is verified
}

func (c *checked) Read(p []byte) (int, error) {
	if c.end != nil {
		return c.end.Read(p)
	}
	n, err := c.body.Read(p)
	_, _ = c.hash.Write(p[:n])
	if !errors.Is(err, io.EOF) {
		return n, err
	}
	if n > 0 {
		return n, nil
	}
	end, err := io.ReadAll(io.LimitReader(c.body.R, checksumBytes+1))
	switch {
	case err != nil:
		return 0, err
	case len(end) != checksumBytes:
		return 0, c.info.damaged("its size is not %d bytes", c.info.Size)
	case c.hash.Sum64() != c.info.Checksum || binary.LittleEndian.Uint64(end) != c.info.Checksum:
		return 0, c.info.damaged("checksum mismatch")
	}
	c.end = bytes.NewReader(end)
	return c.end.Read(p)
}
