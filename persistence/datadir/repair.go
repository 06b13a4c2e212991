package datadir

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
)

// newAside creates the next unused subdirectory for damaged files. A sibling would not do: d may be a mount point.
func (d Dir) newAside(names []string) (Dir, error) {
	for i := 1; ; i++ {
		if name := fmt.Sprint("damaged-", i); !slices.Contains(names, name) {
			aside := Dir{d.FS, d.Join(name)}
			return aside, errors.Join(d.FS.MkdirAll(aside.Path, 0o700), d.sync())
		}
	}
}

func (d Dir) move(to Dir, names ...string) error {
	for _, name := range names {
		if err := d.FS.Rename(d.Join(name), to.Join(name)); err != nil {
			return err
		}
	}
	return errors.Join(to.sync(), d.sync())
}

// SetAside moves the store of a locked directory to a subdirectory, whose path it returns, and leaves identity in
// [RejoinFile]. If it is interrupted, the directory fails [Check]: it never looks like that of a new node.
func SetAside(d Dir, identity []byte) (string, error) {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return "", err
	}
	aside, err := d.newAside(names)
	if err != nil {
		return "", err
	}
	for _, dir := range []Dir{d, aside} {
		if err := dir.WriteFile(IdentityFile, bytes.NewReader(identity)); err != nil {
			return "", err
		}
	}
	var markers, rest []string
	for _, name := range names {
		if _, number := parseName(name); number != 0 || name == WatermarkFile {
			rest = append(rest, name)
		} else if strings.HasPrefix(name, "marker.") {
			markers = append(markers, name)
		}
	}
	for _, group := range [][]string{markers, rest} {
		if err := d.move(aside, group...); err != nil {
			return "", err
		}
	}
	return aside.Path, errors.Join(d.FS.Rename(d.Join(IdentityFile), d.Join(RejoinFile)), d.sync())
}

// Salvage makes a locked directory pass [Check]. It recreates missing markers and discards the WAL from the first
// damaged byte on, keeping the originals in a subdirectory. It calls accept before it resets the watermark, so the
// directory stays refused if accept fails. It returns a description of each change.
func Salvage(ctx context.Context, d Dir, accept func() error) (changes []string, err error) {
	names, err := d.FS.List(d.Path)
	if err != nil {
		return nil, err
	}
	manifest := manifestFile.newest(names)
	if manifest == 0 {
		return nil, errors.New("the data directory has no MANIFEST")
	}
	for _, m := range [][2]string{{manifestMarker, manifestFile.name(manifest)}, {formatMarker, PebbleFormat.String()}} {
		if !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, m[0]) }) {
			name := m[0] + "000001." + m[1]
			if err := d.WriteFile(name, strings.NewReader("")); err != nil {
				return changes, err
			}
			changes = append(changes, "recreated "+name)
		}
	}
	report, err := Check(ctx, d)
	if err != nil || len(report.Problems) == 0 {
		return changes, err
	}
	switch p := report.Problems[0]; {
	case strings.HasSuffix(p.File, walFile.suffix):
		aside, err := d.truncateWAL(names, p)
		if err != nil {
			return changes, err
		}
		changes = append(changes,
			fmt.Sprintf("truncated the WAL at offset %d of %s; any files cut or removed are saved in %s",
				p.intact, p.File, aside))
	case p.File != WatermarkFile:
		return changes, errors.New(p.String())
	}
	if err := accept(); err != nil {
		return changes, err
	}
	return append(changes, "reset "+WatermarkFile), d.writeWatermark(&watermark{})
}

// truncateWAL keeps a prefix of the history, as a crash would: the WALs after a gap depend on what was in it.
func (d Dir) truncateWAL(names []string, p Problem) (string, error) {
	aside, err := d.newAside(names)
	if err != nil {
		return "", err
	}
	// Record the loss first: an older directory has no watermark that would keep it refused.
	_, damaged := parseName(p.File)
	file, _ := d.ReadFile(WatermarkFile) // an unreadable one is replaced
	if mark, _ := decodeWatermark(file); synced(mark.WALs[:], damaged) <= p.intact {
		advance(mark.WALs[:], extent{damaged, p.intact + 1})
		if err := d.writeWatermark(&mark); err != nil {
			return "", err
		}
	}
	for _, n := range walFile.numbers(names) {
		if n > damaged {
			if err := d.move(aside, walFile.name(n)); err != nil {
				return "", err
			}
		}
	}
	f, err := d.FS.Open(d.Join(p.File))
	if errors.Is(err, fs.ErrNotExist) {
		return aside.Path, d.WriteFile(p.File, strings.NewReader(""))
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	if err := aside.WriteFile(p.File, f); err != nil {
		return "", err
	}
	return aside.Path, d.WriteFile(p.File, io.NewSectionReader(f, 0, p.intact))
}
