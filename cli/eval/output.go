package eval

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/granary-dev/granary/cli"
)

// output is a file that a flag names. An empty path means none.
type output struct{ flag, path string }

func (o output) failure(format string, args ...any) error {
	return cli.Fail("pass another file to "+o.flag, format, args...)
}

// checkOutputs fails if an output is not writable, or is an input or another output. It leaves all files as they were.
func checkOutputs(a *cli.App, inputs []string, outputs []output) error {
	taken := map[string]os.FileInfo{}
	for _, path := range inputs {
		if stdin, ok := a.In.(*os.File); ok && path == "-" {
			taken["the standard input"], _ = stdin.Stat()
		} else {
			taken["the input "+path], _ = os.Stat(path) // reading it reports the error
		}
	}
	for _, o := range outputs {
		existing, err := os.Stat(o.path)
		// Opening and closing a pipe would end its reader's input.
		if o.path == "" || err == nil && !existing.Mode().IsRegular() && !existing.IsDir() {
			continue
		}
		for name, file := range taken {
			if os.SameFile(file, existing) {
				return o.failure("%s would overwrite %s", o.flag, name)
			}
		}
		f, err := os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE, 0o666)
		if err != nil {
			return o.failure("cannot write the file of %s: %w", o.flag, err)
		}
		taken["the file of "+o.flag], _ = f.Stat()
		f.Close()
		if created, err := filepath.EvalSymlinks(o.path); existing == nil && err == nil {
			defer os.Remove(created)
		}
	}
	return nil
}

func saveOutput(a *cli.App, o output, write func(io.Writer) error) error {
	if o.path == "" {
		return nil
	}
	f, err := os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o666)
	if err == nil {
		err = errors.Join(write(f), f.Close())
	}
	if err != nil {
		return o.failure("eval: %w", err)
	}
	if !a.JSON() {
		fmt.Fprintf(a.Err, "wrote %s\n", cli.Plain(o.path))
	}
	return nil
}
