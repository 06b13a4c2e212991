// Package layout names segments. A name says whether a segment is in the data directory or in the shared archive.
package layout

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/private"
)

// Local is the namespace of the segments in data directories. Every other one is a cluster's part of a shared archive.
const Local = "local"

// Name identifies a segment.
type Name struct {
	Namespace string
	// Shard wrote the segment. The shards that are split from it later list the segment too.
	Shard uint64
	// Version is one above the manifest version that the segment was made for. A manifest of at least this version
	// that does not list the segment never will.
	Version uint64
	Nonce   uint64
}

// Prefix returns the start of the names of one shard's segments.
func Prefix(namespace string, shard uint64) string { return fmt.Sprintf("%s/%d/", namespace, shard) }

func (n Name) String() string {
	return fmt.Sprintf("%s%d-%016x.seg", Prefix(n.Namespace, n.Shard), n.Version, n.Nonce)
}

// Parse accepts only what [Name.String] returns.
func Parse(name string) (n Name, ok bool) {
	var rest string
	n.Namespace, rest, _ = strings.Cut(name, "/")
	_, err := fmt.Sscanf(rest, "%d/%d-%x.seg", &n.Shard, &n.Version, &n.Nonce)
	return n, err == nil && n.String() == name
}

const columnsSuffix = ".col"

// ColumnsOf returns the name of a segment's columnar copy.
func ColumnsOf(segment string) string { return segment + columnsSuffix }

// SegmentOf reverses [ColumnsOf].
func SegmentOf(columns string) (segment string, ok bool) {
	segment, ok = strings.CutSuffix(columns, columnsSuffix)
	return segment, ok && strings.HasSuffix(segment, ".seg")
}

// IsLocal reports whether a name or prefix is in the data directory.
func IsLocal(name string) bool { return strings.HasPrefix(name, Local+"/") }

// LocalDir returns the store in a data directory. A nil fs is the operating system's.
func LocalDir(fs vfs.FS, dataDir string) *archive.Dir {
	if fs == nil {
		fs = private.FS
	}
	return archive.NewDir(fs, fs.PathJoin(dataDir, "segments"))
}

// ErrNoArchive is the error for a shared segment on a node without a shared archive.
var ErrNoArchive = fmt.Errorf("%w: it is in a shared archive, but --archive is not set", archive.ErrUnavailable)

// Tiers is a store that dispatches by name. Shared may be nil.
type Tiers struct{ Local, Shared archive.Store }

func (t Tiers) of(name string) (archive.Store, error) {
	switch {
	case IsLocal(name):
		return t.Local, nil
	case t.Shared == nil:
		return nil, fmt.Errorf("%s: %w", name, ErrNoArchive)
	}
	return t.Shared, nil
}

// Put implements [archive.Store].
func (t Tiers) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	s, err := t.of(name)
	if err != nil {
		return err
	}
	return s.Put(ctx, name, r, size)
}

// Get implements [archive.Store].
func (t Tiers) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	s, err := t.of(name)
	if err != nil {
		return nil, err
	}
	return s.Get(ctx, name, offset, length)
}

// Stat implements [archive.Store].
func (t Tiers) Stat(ctx context.Context, name string) (archive.Object, error) {
	s, err := t.of(name)
	if err != nil {
		return archive.Object{}, err
	}
	return s.Stat(ctx, name)
}

// List implements [archive.Store] for a prefix that includes a namespace.
func (t Tiers) List(ctx context.Context, prefix string) ([]archive.Object, error) {
	s, err := t.of(prefix)
	if err != nil {
		return nil, err
	}
	return s.List(ctx, prefix)
}

// Delete implements [archive.Store].
func (t Tiers) Delete(ctx context.Context, name string) error {
	s, err := t.of(name)
	if err != nil {
		return err
	}
	return s.Delete(ctx, name)
}

func (t Tiers) String() string {
	if t.Shared == nil {
		return t.Local.String()
	}
	return t.Local.String() + " and " + t.Shared.String()
}
