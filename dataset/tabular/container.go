package tabular

import (
	"archive/zip"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/excerpt"
)

const (
	maxRowBytes = 1 << 20
	maxColumns  = 16384
	// Data may expand to freeExpansion bytes, and beyond that to maxExpansion times its compressed size.
	freeExpansion = 32 << 20
	maxExpansion  = 200
	// maxTrials limits the sheets or files that are opened to find the one with the rows.
	maxTrials = 64
	// minTableRows tells a table from notes.
	minTableRows = 10
)

const gzipMagic, zipMagic, parquetMagic = "\x1f\x8b", "PK\x03\x04", "PAR1\x15"

var (
	errEmpty      = errors.New("the file is empty")
	errUnreadable = errors.New("the file is truncated or unreadable")
	errExpands    = errors.New("the data expands to more than 200 times its compressed size; " +
		"if that is expected, extract it or save it as CSV first")
)

func unreadable(line int, err error) error {
	switch {
	case errors.Is(err, errExpands), errors.Is(err, errUnreadable):
		return err
	case line == 0:
		return fmt.Errorf("%w: %w", errUnreadable, err)
	}
	return fmt.Errorf("%w after line %d: %w", errUnreadable, line, err)
}

func expandsTooMuch(size, compressed uint64) bool {
	return size > freeExpansion && size/maxExpansion > compressed
}

// source starts a pass over the bytes of a file.
type source func() (io.Reader, error)

func (s source) startsWith(magic string) bool {
	in, err := s()
	if err != nil {
		return false
	}
	start, _ := io.ReadAll(io.LimitReader(in, int64(len(magic))))
	return string(start) == magic
}

func sourceOf(in io.ReaderAt) source {
	return func() (io.Reader, error) { return io.NewSectionReader(in, 0, math.MaxInt64), nil }
}

func sizeOf(in io.ReaderAt) (int64, error) {
	switch in := in.(type) {
	case interface{ Size() int64 }:
		return in.Size(), nil
	case interface{ Stat() (fs.FileInfo, error) }:
		info, err := in.Stat()
		if err != nil {
			return 0, err
		}
		return info.Size(), nil
	}
	return io.Copy(io.Discard, io.NewSectionReader(in, 0, math.MaxInt64))
}

// openFile detects the format by content. Like all methods that open a part, it works on a copy of the table.
func (t Table) openFile(in io.ReaderAt) (*Table, error) {
	size, err := sizeOf(in)
	if err != nil {
		return nil, err
	}
	switch raw := sourceOf(in); {
	case raw.startsWith(gzipMagic):
		return t.openExtracted(gunzip(in), size)
	case raw.startsWith(parquetMagic):
		return t.openParquet(in, size, size)
	case raw.startsWith(zipMagic):
		return t.openZIP(in, size, size, false)
	default:
		return t.openText(raw)
	}
}

// openExtracted opens the content of a compressed file. stored is the size of the file that the user gave.
func (t Table) openExtracted(content source, stored int64) (*Table, error) {
	isZIP := content.startsWith(zipMagic)
	if !isZIP && !content.startsWith(parquetMagic) {
		return t.openText(content)
	}
	in, err := content()
	if err != nil {
		return nil, err
	}
	file, err := Spool(cancelable{t.ctx, in})
	if err != nil {
		return nil, unreadable(0, err)
	}
	context.AfterFunc(t.ctx, func() { file.Close() })
	size, err := sizeOf(file)
	switch {
	case err != nil:
		return nil, err
	case isZIP:
		return t.openZIP(file, size, stored, true)
	}
	return t.openParquet(file, size, stored)
}

func gunzip(in io.ReaderAt) source {
	return func() (io.Reader, error) {
		compressed := io.NewSectionReader(in, 0, math.MaxInt64)
		content, err := gzip.NewReader(compressed)
		if err != nil {
			return nil, fmt.Errorf("corrupt gzip data: %w", err)
		}
		return &expansion{content: content, compressed: compressed}, nil
	}
}

// expansion limits decompression where the size is not known in advance.
type expansion struct {
	content    io.Reader
	compressed io.Seeker
	size       uint64
}

func (e *expansion) Read(p []byte) (int, error) {
	if used, _ := e.compressed.Seek(0, io.SeekCurrent); expandsTooMuch(e.size, uint64(used)) {
		return 0, errExpands
	}
	n, err := e.content.Read(p)
	e.size += uint64(n)
	return n, err
}

type cancelable struct {
	ctx context.Context
	in  io.Reader
}

func (c cancelable) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.in.Read(p)
}

// openZIP opens a workbook or an archive. A nested one must be a workbook.
func (t Table) openZIP(in io.ReaderAt, size, stored int64, nested bool) (*Table, error) {
	archive, err := zip.NewReader(in, size)
	if err != nil && !errors.Is(err, zip.ErrInsecurePath) { // no file is written
		return nil, unreadable(0, err)
	}
	files, parts := map[string]source{}, map[string]source{}
	var names []string
	for _, f := range archive.File {
		f.Name = withSlashes(f.Name)
		files[f.Name], parts[partKey(f.Name)] = unzip(f, stored), unzip(f, stored)
		if !f.FileInfo().IsDir() && !strings.HasPrefix(path.Base(f.Name), ".") {
			names = append(names, f.Name)
		}
	}
	switch {
	case parts[workbookPart] != nil:
		return t.openWorkbook(parts)
	case parts["xl/workbook.bin"] != nil, files["content.xml"] != nil && files["mimetype"] != nil:
		return nil, errors.New("the file is an xlsb or OpenDocument workbook; save it as xlsx or CSV")
	case nested:
		return nil, errors.New("the file is a ZIP archive within another; extract it first")
	case len(files) < len(archive.File):
		return nil, errors.New("the ZIP archive has several files with the same name; extract the one to read")
	}
	wanted := withSlashes(t.options.Member)
	t.options.Member = ""
	return t.choose("--member", wanted, names, func(t Table, name string) (*Table, error) {
		return t.openExtracted(files[name], stored)
	})
}

// withSlashes undoes the backslashes that some Windows programs write into ZIP names.
func withSlashes(name string) string { return strings.ReplaceAll(name, `\`, "/") }

// unzip relies on archive/zip to stop at the declared size.
func unzip(f *zip.File, stored int64) source {
	return func() (io.Reader, error) {
		if f.Flags&1 != 0 {
			return nil, unreadable(0, errors.New("the ZIP archive has a password; extract it first"))
		}
		if expandsTooMuch(f.UncompressedSize64, min(f.CompressedSize64, uint64(stored))) {
			return nil, errExpands
		}
		content, err := f.Open()
		if err != nil {
			return nil, unreadable(0, err)
		}
		return content, nil
	}
}

// choose opens the part that a flag names, or else the only one that has the required columns. One that is
// less like a table than another, such as a sheet of notes, does not count.
func (t Table) choose(flag, wanted string, names []string, open func(Table, string) (*Table, error)) (*Table, error) {
	trials := names
	if wanted != "" {
		trials = matchPart(names, wanted)
	}
	switch {
	case len(names) == 0:
		return nil, errEmpty
	case len(trials) == 0:
		return nil, fmt.Errorf("%s %q is not in the file; found: %s", flag, excerpt.Of(wanted), List(names))
	case len(trials) > maxTrials:
		return nil, fmt.Errorf("the file has %d parts; choose one with %s: %s", len(trials), flag, List(trials))
	}
	var found *Table
	var readable []string
	var tables []*Table
	failure := errEmpty
	for _, name := range trials {
		part := t
		part.Part = path.Join(t.Part, name)
		others := slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name })
		part.OtherParts = append(others, t.OtherParts...)
		opened, err := open(part, name)
		switch {
		case err == nil && (found == nil || opened.breadth() > found.breadth()):
			found, readable, tables = opened, []string{name}, []*Table{opened}
		case err == nil && opened.breadth() == found.breadth():
			readable, tables = append(readable, name), append(tables, opened)
		case err == nil:
		case errors.Is(err, errUnreadable), errors.Is(err, errExpands), t.ctx.Err() != nil:
			return nil, fmt.Errorf("%q: %w", excerpt.Of(name), err)
		case errors.Is(failure, errEmpty):
			failure = fmt.Errorf("%q: %w", excerpt.Of(name), err)
		}
	}
	if len(tables) > 1 && len(t.fields) == 0 {
		tables = slices.DeleteFunc(tables, (*Table).mayBeNotes)
		if len(tables) == 1 && tables[0].hasRows(minTableRows) {
			return tables[0], nil
		}
	}
	switch {
	case len(readable) > 1:
		return nil, fmt.Errorf("several parts of the file have rows; choose one with %s: %s", flag, List(readable))
	case found == nil && len(trials) > 1:
		return nil, fmt.Errorf("%w; or choose another part with %s: %s", failure, flag, List(names))
	case found == nil:
		return nil, failure
	}
	return found, nil
}

// breadth counts the columns of the fields, or without fields all columns. It stops at two, so that the user chooses
// among tables of different widths.
func (t *Table) breadth() (n int) {
	for i, name := range t.Header {
		if name != "" && (len(t.fields) == 0 || t.isBound(i)) {
			n++
		}
	}
	return min(n, 2)
}

// mayBeNotes reports whether a table is as small as a list of names and values, such as "Period, Q4".
func (t *Table) mayBeNotes() bool { return len(t.Header) <= 2 && !t.hasRows(minTableRows) }

func (t *Table) hasRows(n int) bool {
	for range t.Rows() {
		n--
		if n == 0 {
			break
		}
	}
	return n == 0
}

// matchPart prefers the exact name, and otherwise ignores case and directories.
func matchPart(names []string, wanted string) []string {
	if slices.Contains(names, wanted) {
		return []string{wanted}
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !strings.EqualFold(name, wanted) && !strings.EqualFold(path.Base(name), wanted)
	})
}
