package datadir

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"

	"github.com/granary-dev/granary/persistence/chunk"
)

// Problem is a file that may have lost synced data.
type Problem struct {
	// File is its name, and What is wrong with it.
	File, What string
	// Batch is the WAL record with a flipped bit, repaired, and Within the bit's offset in it; see [chunk.Damage].
	Batch  []byte
	Within int

	intact int64 // length of the undamaged prefix
}

func (p Problem) String() string {
	if rest, ok := strings.CutPrefix(p.What, "at offset "); ok {
		return "file " + p.File + " is corrupt at offset " + strings.Replace(rest, " ", ": ", 1)
	}
	return "file " + p.File + " " + p.What
}

// Report is the result of [Check].
type Report struct {
	// Exists is false if the directory shows no trace of a store.
	Exists   bool
	Problems []Problem
	// Files and Bytes that were read.
	Files, Bytes uint64
	// Unflushed is how many bytes of WAL the store replays when it opens. Recycled files are larger than that.
	Unflushed uint64
	// Crashed is set if the last process did not close the store.
	Crashed bool

	manifest extent
}

// Exists reports whether a directory holds a store or the remains of one. A MANIFEST alone is what a crash during
// creation leaves.
func Exists(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		kind, _ := parseName(name)
		return kind == walFile || kind == tableFile || kind == optionsFile ||
			name == WatermarkFile || name == IdentityFile
	})
}

type checker struct {
	Report
	dir   Dir
	names []string
	mark  watermark
}

// Check reads the markers, the MANIFEST and the unflushed WALs of a locked directory, and changes nothing. Tables are
// left to Pebble, which compares them with the MANIFEST.
func Check(ctx context.Context, d Dir) (*Report, error) {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return nil, err
	}
	c := &checker{Report: Report{Exists: Exists(names)}, dir: d, names: names}
	if c.Exists {
		err = c.run(ctx)
	}
	return &c.Report, err
}

func (c *checker) problem(file string, intact int64, format string, args ...any) {
	c.Problems = append(c.Problems, Problem{File: file, What: fmt.Sprintf(format, args...), intact: intact})
}

func (c *checker) run(ctx context.Context) error {
	desc, err := pebble.Peek(c.dir.Path, c.dir.FS)
	if err != nil {
		return err
	}
	if desc.FormatMajorVersion > PebbleFormat {
		return fmt.Errorf("unsupported format major version %d", desc.FormatMajorVersion)
	}
	file, err := c.dir.ReadFile(WatermarkFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	tracked := err == nil || slices.Contains(c.names, IdentityFile)
	mark, marked := decodeWatermark(file)
	c.mark = mark

	if desc.FormatMajorVersion == pebble.FormatDefault && (tracked || desc.OptionsFilename != "") {
		c.problem(formatMarker+"*", 0, "is missing")
	}
	if !desc.Exists {
		c.problem(manifestMarker+"*", 0, "is missing")
		return nil
	}
	first, err := c.checkManifest(c.dir.FS.PathBase(desc.ManifestFilename))
	if err != nil || len(c.Problems) > 0 {
		return err
	}
	closed, err := c.checkWALs(ctx, first)
	c.Crashed = !closed
	if tracked && !marked && !closed {
		c.problem(WatermarkFile, 0, "is missing or corrupt after an unclean stop, so the WAL may be incomplete")
	}
	return err
}

// checkManifest returns the number of the first WAL that is not flushed to tables.
func (c *checker) checkManifest(name string) (firstWAL uint64, err error) {
	_, number := parseName(name)
	c.manifest = extent{number, synced(c.mark.Manifests[:], number)}
	if newest := c.mark.Manifests[0].Number; number < newest && number != c.mark.Manifests[1].Number {
		c.problem(name, 0, "is stale: %s replaced it", manifestFile.name(newest))
	}
	if _, err := c.checkStream(name, 0, c.manifest.Length); err != nil || len(c.Problems) > 0 {
		return 0, err
	}
	f, err := c.dir.FS.Open(c.dir.Join(name))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var edit bytes.Buffer
	for records, n := record.NewReader(f, 0), uint64(0); ; n++ {
		edit.Reset()
		r, err := records.Next()
		if err == nil {
			_, err = edit.ReadFrom(r)
		}
		if errors.Is(err, io.EOF) || record.IsInvalidRecord(err) {
			// Every MANIFEST starts with a snapshot, and all but the first get an edit before they become current.
			if n < min(number, 2) {
				c.problem(name, 0, "is truncated after %d records", n)
			}
			return firstWAL, nil
		}
		if err != nil {
			return 0, err
		}
		firstWAL = max(firstWAL, minUnflushedWAL(edit.Bytes()))
	}
}

// minUnflushedWAL returns that field of a version edit, or 0. Pebble's decoder is internal, but only the comparer's
// name can precede the field.
func minUnflushedWAL(edit []byte) uint64 {
	const tagComparer, tagLogNumber = 1, 2
	for len(edit) > 0 {
		value, n := binary.Uvarint(edit[1:])
		if edit[0] == tagLogNumber {
			return value
		}
		if edit[0] != tagComparer || n <= 0 || value > uint64(len(edit)-1-n) {
			break
		}
		edit = edit[1+n+int(value):]
	}
	return 0
}

// checkWALs checks the WALs from number first on, in order, and reports whether the newest was closed cleanly.
func (c *checker) checkWALs(ctx context.Context, first uint64) (closed bool, err error) {
	numbers := walFile.numbers(c.names)
	for _, e := range c.mark.WALs {
		numbers = append(numbers, e.Number)
	}
	slices.Sort(numbers)
	numbers = slices.DeleteFunc(slices.Compact(numbers), func(n uint64) bool { return n < max(first, 1) })

	// This needs no watermark. Pebble opens by writing a MANIFEST, a WAL and an OPTIONS file, in that order. Once it got
	// that far, the first unflushed WAL is either that one or exactly the one that the MANIFEST names.
	options := optionsFile.newest(c.names)
	if want := max(first, options-1); options > c.manifest.Number && (len(numbers) == 0 || numbers[0] > want) {
		numbers = slices.Insert(numbers, 0, want)
	}
	for _, n := range numbers {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		if closed, err = c.checkStream(walFile.name(n), n, synced(c.mark.WALs[:], n)); err != nil {
			return false, err
		}
	}
	return closed, nil
}

// checkStream checks a WAL, or a MANIFEST if number is 0, that must be intact up to length.
func (c *checker) checkStream(name string, number uint64, length int64) (closed bool, err error) {
	f, err := c.dir.FS.Open(c.dir.Join(name))
	if errors.Is(err, fs.ErrNotExist) {
		c.problem(name, 0, "is missing")
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	c.Files++
	c.Bytes += uint64(info.Size())
	intact, closed, err := chunk.Intact(f, info.Size(), uint32(number))
	if number != 0 {
		c.Unflushed += uint64(intact)
	}
	if err != nil || closed && intact >= length {
		return closed, err
	}
	before := len(c.Problems)
	err = chunk.Read(f, info.Size(), uint32(number), func(d chunk.Damage) {
		c.problem(name, intact, "at offset %d %s", d.Offset, d.What)
		if p := &c.Problems[len(c.Problems)-1]; number != 0 {
			p.Batch, p.Within = bytes.Clone(d.Record), d.Within
		}
	})
	switch {
	case err != nil || len(c.Problems) > before:
	case info.Size() < length:
		c.problem(name, intact, "is truncated: it has %d bytes, and %d were synced", info.Size(), length)
	case intact < length:
		c.problem(name, intact, "is corrupt at offset %d: %d bytes were synced", intact, length)
	}
	return false, err
}
