package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/tabular"
)

const maxListedRows = 10

// inputFile is an open data file and its bad rows.
type inputFile struct {
	app     *app
	flags   *inputFlags
	name    string
	file    *os.File
	line    *liveLine
	rejects tabular.Rejects
}

func (a *app) readTransactions(
	ctx context.Context, path string, in *inputFlags,
) (*dataset.Set[dataset.Transaction], error) {
	return readFile(ctx, a, path, in, dataset.ReadTransactions)
}

func (a *app) readRatings(ctx context.Context, path string, in *inputFlags) (*dataset.Set[dataset.Rating], error) {
	return readFile(ctx, a, path, in, dataset.ReadRatings)
}

func readFile[T any](
	ctx context.Context, a *app, path string, flags *inputFlags, read dataset.Reader[T],
) (*dataset.Set[T], error) {
	in, err := a.openInput(path, flags)
	if err != nil {
		return nil, err
	}
	defer in.close()
	set, err := readSet(ctx, in, read)
	if err != nil || a.format == formatJSON {
		return set, err
	}
	if set.Bad > 0 {
		fmt.Fprintf(a.Err, "skipped %s; see %s\n", several(set.Bad, "bad row"), plain(flags.rejects))
	}
	if set.Filtered > 0 {
		fmt.Fprintf(a.Err, "--where left out %s\n", several(set.Filtered, "row"))
	}
	if len(set.Unpaid) > 0 {
		fmt.Fprintf(a.Err, "left out as unpaid: %s\n", unpaidText(set.Unpaid))
	}
	return set, nil
}

func (a *app) openInput(path string, flags *inputFlags) (in *inputFile, err error) {
	in = &inputFile{app: a, flags: flags, name: path, line: a.newLiveLine()}
	if path == "-" {
		in.name = "standard input"
		in.file, err = tabular.Spool(a.In)
	} else {
		in.file, err = tabular.OpenFile(path)
	}
	if err != nil {
		return nil, failed("pass a readable CSV, JSON, xlsx or Parquet file", "%w", err)
	}
	source, _ := in.file.Stat()
	if rejects, err := os.Stat(flags.rejects); err == nil && os.SameFile(source, rejects) {
		in.close()
		return nil, failed("pass another file to --rejects", "--rejects would overwrite the input %s", path)
	}
	return in, nil
}

func (in *inputFile) close() {
	in.line.clear()
	in.rejects.Close()
	in.file.Close()
}

// readSet reads and validates the whole file.
func readSet[T any](ctx context.Context, in *inputFile, read dataset.Reader[T]) (*dataset.Set[T], error) {
	defer in.line.clear()
	o := in.flags.Options
	o.Reject = in.rejects.Add
	o.Progress = func(line int) { in.line.show("reading line " + count(line)) }
	set, err := read(ctx, in.file, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.name, err)
	}
	switch err = in.saveRejects(set.Table); {
	case err != nil:
	case set.Bad > 0 && (in.flags.rejects == "" || set.Len == 0):
		err = in.rowFailure("nothing was sent", "fix the file and run again, or skip bad rows with --rejects FILE")
	default:
		return set, nil
	}
	set.Close()
	return nil, err
}

// saveRejects writes the file named by --rejects, if any.
func (in *inputFile) saveRejects(t *tabular.Table) error {
	if in.flags.rejects == "" {
		return nil
	}
	out, err := os.OpenFile(in.flags.rejects, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		err = errors.Join(in.rejects.Write(out, t), out.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot write --rejects: %w", err)
	}
	return nil
}

// rowFailure lists the first bad rows.
func (in *inputFile) rowFailure(consequence, next string) error {
	var listed []fieldProblem
	rows := 0
	for e, err := range in.rejects.All() {
		if err != nil {
			return err
		}
		if rows++; rows <= maxListedRows {
			place := strings.TrimSuffix(strings.TrimPrefix(e.Error(), "line "), ": "+e.Problem)
			listed = append(listed, fieldProblem{place, e.Problem})
		}
	}
	f := failed(next, "%s: %s; %s", in.name, several(rows, "bad row"), consequence)
	f.noun, f.fields = "line", listed
	return f
}
