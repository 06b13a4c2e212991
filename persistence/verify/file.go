package verify

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/datadir"
)

// streams runs the check that a node runs before it opens the store.
func (v *verifier) streams() error {
	v.progress(Progress{Stage: "files", Of: 1})
	checked, err := datadir.Check(v.ctx, datadir.Dir{FS: v.o.FS, Path: v.o.Dir})
	if err != nil {
		return fmt.Errorf("data directory %s cannot be read: %w", v.o.Dir, err)
	}
	v.report.Files += checked.Files
	v.report.Bytes += checked.Bytes
	for _, p := range checked.Problems {
		v.find(Finding{Ordinal: None, File: p.File, What: p.What, Key: batchKey(p.Batch, p.Within)})
	}
	return nil
}

func (v *verifier) openFile(name string) (vfs.File, int64, error) {
	f, err := v.o.FS.Open(v.o.FS.PathJoin(v.o.Dir, name))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		_ = f.Close()
		return nil, 0, err
	}
	v.report.Files++
	v.report.Bytes += uint64(info.Size())
	return f, info.Size(), nil
}

// batchKey names the key that a place in a batch belongs to; the keys that it writes, where the place is none of them.
func batchKey(batch []byte, within int) string {
	if _, ok := batchrepr.ReadHeader(batch); !ok {
		return ""
	}
	var keys []string
	more := 0
	for r := batchrepr.Read(batch); ; {
		_, k, _, ok, err := r.Next()
		if err != nil || !ok {
			break
		}
		if within >= batchrepr.HeaderLen && within < len(batch)-len(r) {
			return describeKey(k)
		}
		if len(keys) < 3 {
			keys = append(keys, describeKey(k))
		} else {
			more++
		}
	}
	if len(keys) == 0 {
		return ""
	}
	s := "a batch that writes " + strings.Join(keys, ", ")
	if more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	return s
}

// tables checks every block of every live table, read by anybody or not, and then that the levels fit together.
func (v *verifier) tables() error {
	levels, err := v.store.db.SSTables()
	if err != nil {
		v.find(Finding{Ordinal: None, What: fmt.Sprintf("the tables cannot be listed: %v", err)})
		return v.ctx.Err()
	}
	files := map[string][]part{} // tables may be parts of one file
	for _, level := range levels {
		for _, t := range level {
			name := fmt.Sprintf("%s.sst", t.BackingSSTNum)
			files[name] = append(files[name], part{t.Smallest.UserKey, t.Largest.UserKey, t.Virtual})
		}
	}
	names := slices.Sorted(maps.Keys(files))
	before := v.report.Total
	for i, name := range names {
		if err := v.ctx.Err(); err != nil {
			return err
		}
		v.progress(Progress{Stage: "tables", Done: uint64(i), Of: uint64(len(names))})
		if err := v.table(name, files[name]); err != nil {
			v.find(Finding{Ordinal: None, File: name, What: fmt.Sprintf("cannot be read: %v", err)})
		}
	}
	if v.report.Total > before {
		return nil // the levels would say the same again
	}
	v.progress(Progress{Stage: "levels"})
	if err := v.store.db.CheckLevels(nil); err != nil {
		v.find(Finding{Ordinal: None, What: fmt.Sprintf("the tables are inconsistent: %v", err)})
	}
	return v.ctx.Err()
}

// part is what a table has of the keys of its file: all of them, or those that were not cut out, as those of a replica are
// that was deleted.
type part struct {
	first, last []byte
	cut         bool
}

// unread tells whether every part of a file can be read, so that what is damaged in it is of no part.
func (v *verifier) unread(r *sstable.Reader, parts []part) bool {
	for _, p := range parts {
		if !p.cut {
			return false
		}
		it, err := r.NewIter(sstable.NoTransforms, p.first, append(slices.Clone(p.last), 0), sstable.DebugHandlesBlobContext)
		if err != nil {
			return false
		}
		for kv := it.SeekGE(p.first, 0); kv != nil; kv = it.Next() {
			if _, _, err := kv.Value(nil); err != nil {
				_ = it.Close()
				return false
			}
		}
		if it.Error() != nil || it.Close() != nil {
			return false
		}
	}
	return true
}

func (v *verifier) table(name string, of []part) error {
	f, _, err := v.openFile(name)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		_ = f.Close()
		return err
	}
	p := options(v.o.FS)
	p.EnsureDefaults()
	r, err := sstable.NewReader(v.ctx, readable, p.MakeReaderOptions())
	if err != nil {
		_ = readable.Close()
		return err
	}
	defer r.Close()
	l, err := r.Layout()
	if err != nil {
		return err
	}

	type piece struct {
		block.Handle
		what string
	}
	pieces := []piece{{l.TopIndex, "top index"}, {l.RangeDel, "range deletions"}, {l.RangeKey, "range keys"}, {l.ValueIndex, "value index"},
		{l.Properties, "properties"}, {l.MetaIndex, "meta index"}, {l.BlobReferenceIndex, "blob references"}}
	for _, h := range l.Data {
		pieces = append(pieces, piece{h.Handle, "data"})
	}
	for _, h := range l.Index {
		pieces = append(pieces, piece{h, "index"})
	}
	for _, h := range l.ValueBlock {
		pieces = append(pieces, piece{h, "value"})
	}
	for _, h := range l.Filter {
		pieces = append(pieces, piece{h.Handle, "filter"})
	}
	slices.SortFunc(pieces, func(a, b piece) int { return int(int64(a.Offset) - int64(b.Offset)) })

	checksum := r.BlockReader().ChecksumType()
	var buf []byte
	named := false
	for _, p := range pieces {
		if p.Length == 0 {
			continue
		}
		buf = slices.Grow(buf[:0], int(p.Length)+block.TrailerLen)[:int(p.Length)+block.TrailerLen]
		if err := readable.ReadAt(v.ctx, buf, int64(p.Offset)); err != nil {
			return err
		}
		err := block.ValidateChecksum(checksum, buf, p.Handle)
		if err == nil {
			continue
		}
		if (p.what == "data" || p.what == "value") && v.unread(r, of) {
			continue // nothing that is there needs it
		}
		finding := Finding{Ordinal: None, File: name,
			What: fmt.Sprintf("the %s block at offset %d is corrupt: %v", p.what, p.Offset, err)}
		if p.what == "data" && !named {
			// keys of the first bad data block only: the table cannot be walked past it
			named = true
			finding.Key = v.keysBefore(r)
		}
		v.find(finding)
	}
	return nil
}

// keysBefore names the last key of a table that can still be read in front of its first bad data block.
func (v *verifier) keysBefore(r *sstable.Reader) string {
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.DebugHandlesBlobContext)
	if err != nil {
		return ""
	}
	defer it.Close()
	last := "the beginning of the table"
	for kv := it.First(); kv != nil; kv = it.Next() {
		last = describeKey(kv.K.UserKey)
	}
	return "after " + last
}
