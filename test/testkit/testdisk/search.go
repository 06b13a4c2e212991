package testdisk

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// FilesWith returns the files whose raw or decompressed contents have a marker. The latter are named "FILE decoded".
func FilesWith(ctx context.Context, dir, marker string) (found []string, err error) {
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		raw, err := os.ReadFile(path)
		var decoded []byte
		switch {
		case err != nil:
		case strings.HasSuffix(path, ".sst"):
			decoded, err = decodeTable(ctx, raw)
		case strings.HasSuffix(path, ".seg"):
			decoded, err = decodeSegment(ctx, path, raw)
		case strings.HasSuffix(path, ".col"):
			decoded, err = decodeColumns(ctx, path)
		}
		if bytes.Contains(decoded, []byte(marker)) {
			found = append(found, path+" decoded")
		} else if bytes.Contains(raw, []byte(marker)) {
			found = append(found, path)
		}
		return err
	})
	return found, err
}

// decodeTable includes overwritten values, and the keys of deletions.
func decodeTable(ctx context.Context, raw []byte) (out []byte, err error) {
	options := &pebble.Options{}
	options.EnsureDefaults()
	readable, err := sstable.NewSimpleReadable(vfs.NewMemFile(raw))
	if err != nil {
		return nil, err
	}
	// sstable.ReadAll returns values that point into released blocks.
	r, err := sstable.NewReader(ctx, readable, options.MakeReaderOptions())
	if err != nil {
		return nil, err
	}
	defer r.Close()
	points, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	for kv := points.First(); kv != nil && err == nil; kv = points.Next() {
		var value []byte
		value, _, err = kv.Value(nil)
		out = append(append(out, kv.K.UserKey...), value...)
	}
	if err := cmp.Or(err, points.Close()); err != nil {
		return nil, err
	}
	deletions, err := r.NewRawRangeDelIter(ctx, sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil || deletions == nil {
		return out, err
	}
	defer deletions.Close()
	span, err := deletions.First()
	for ; span != nil; span, err = deletions.Next() {
		out = append(append(out, span.Start...), span.End...)
	}
	return out, err
}

// decodeSegment needs no manifest, so it also reads orphans.
func decodeSegment(ctx context.Context, path string, raw []byte) (out []byte, err error) {
	r, err := segment.Open(ctx, archive.NewDir(vfs.Default, filepath.Dir(path)), segment.Info{Name: filepath.Base(path),
		Size: int64(len(raw)), Checksum: binary.LittleEndian.Uint64(raw[len(raw)-8:])}, nil)
	if err != nil {
		return nil, err
	}
	for e, err := range r.Entries(ctx, 0) {
		if err != nil {
			return nil, err
		}
		out = append(out, e.Data...)
	}
	for g, err := range r.Grains(ctx) {
		if err != nil {
			return nil, err
		}
		out = append(out, g.Name...)
	}
	return out, nil
}

// decodeColumns fails if the copy has outlasted its segment.
func decodeColumns(ctx context.Context, path string) (out []byte, err error) {
	of := strings.TrimSuffix(path, ".col")
	raw, err := os.ReadFile(of)
	if err != nil {
		return nil, err
	}
	r, err := columns.Open(ctx, archive.NewDir(vfs.Default, filepath.Dir(path)),
		segment.Info{Name: filepath.Base(of), Checksum: binary.LittleEndian.Uint64(raw[len(raw)-8:])})
	if err != nil {
		return nil, err
	}
	defer r.Close()
	all := &columns.Selection{Columns: &scanv1.Columns{WholeJson: true, AllValues: true}, AllEventFields: true}
	for field := range int32(32) {
		all.RoutingFields, all.DecisionFields = append(all.RoutingFields, field), append(all.DecisionFields, field)
	}
	for _, group := range r.Groups() {
		for _, info := range group.Tables {
			table, err := r.Table(ctx, info, all)
			for ; err == nil && table != nil && !table.Done(); table.Next() {
				var payload []byte
				payload, err = table.Payload()
				out = slices.Concat(out, table.Row().Key, payload, table.Value())
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}
