package grain

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/system/importlog"
)

// appFile is one pair of an event and a file in granary import app.
type appFile struct {
	importFile
	datafile.AppFlags
	event, path string
	labels      dataset.LabelProtocol
	mode        string
	// ownLabel says that a --label names this file.
	ownLabel bool
	set      *dataset.Set[dataset.AppEvent]
}

// newAppFile adds the options of one file to a command.
func newAppFile(a *cli.App, cmd *cobra.Command) *appFile {
	f := &appFile{labels: dataset.LabelProtocol{Delay: dataset.DefaultLabelDelay}}
	f.flags = &datafile.Flags{}
	f.AddTo(a, cmd, f.flags)
	cmd.Flags().Var((*labelDelays)(&f.labels), "label-delay",
		"time from an event to its labels, or to one as label=delay; repeatable")
	cli.ChoiceFlag(cmd, &f.mode, "labels", "which labels are sent; `mode`", "all", "frauds")
	return f
}

func (f *appFile) decided() bool { return f.Schema.Event().Decider != nil }

// fileOption is one use of a flag that describes a file.
type fileOption struct{ flag, value string }

// deferredFlag records its values, because only the arguments tell which files they are for.
type deferredFlag struct {
	pflag.Value
	name string
	to   *[]fileOption
}

func (d deferredFlag) Set(value string) error {
	*d.to = append(*d.to, fileOption{d.name, value})
	return nil
}

func (r *appImport) addFileOptions(cmd *cobra.Command) {
	template := &cobra.Command{}
	newAppFile(r.app, template)
	template.Flags().VisitAll(func(flag *pflag.Flag) {
		flag.Value = deferredFlag{flag.Value, flag.Name, &r.fileOptions}
		flag.DefValue = strings.TrimSuffix(flag.DefValue, "[]") // the help omits an empty list only for pflag's own types
	})
	cmd.Flags().AddFlagSet(template.Flags())
}

// parseFiles takes pairs of an event and a file, and gives each file its options.
func (r *appImport) parseFiles(cmd *cobra.Command, pairs []string) error {
	if len(pairs) > 2*importlog.MaxFiles {
		return cli.Usage(cmd, "%s merges at most %d files; join those of one event first", cmd.CommandPath(),
			importlog.MaxFiles)
	}
	for pair := range slices.Chunk(pairs, 2) {
		own := &cobra.Command{}
		f := newAppFile(r.app, own)
		f.event, f.path = pair[0], pair[1]
		options := r.fileOptions
		if len(pairs) > 2 {
			options = f.selectOptions(options, pairs)
			f.nameInOutput()
		}
		for _, o := range options {
			err := own.Flags().Set(o.flag, o.value)
			if err != nil {
				return cmd.FlagErrorFunc()(cmd, err)
			}
		}
		f.labels.PositivesOnly = f.mode == "frauds"
		r.files = append(r.files, f)
	}
	return r.checkPaths(cmd)
}

// selectOptions returns the options for all files, and then those that start with the file's event or path. The scopes
// are all events and paths.
func (f *appFile) selectOptions(options []fileOption, scopes []string) []fileOption {
	var common, own []fileOption
	for _, o := range options {
		i := slices.IndexFunc(scopes, func(scope string) bool { return strings.HasPrefix(o.value, scope+":") })
		if i < 0 {
			common = append(common, o)
		} else if scopes[i] == f.event || scopes[i] == f.path {
			own = append(own, fileOption{o.flag, o.value[len(scopes[i])+1:]})
			f.ownLabel = f.ownLabel || o.flag == "label"
		}
	}
	return append(common, own...)
}

// nameInOutput tells the file's report and warnings from those of the others.
func (f *appFile) nameInOutput() {
	warn := f.Schema.Warn
	f.eventType = f.event
	f.Schema.Warn = func(text string) { warn(f.in.Name + ": " + text) }
}

// checkPaths keeps the files of one import from reading or overwriting each other.
func (r *appImport) checkPaths(cmd *cobra.Command) error {
	for _, f := range r.files {
		for _, other := range r.files {
			switch rejects := f.flags.Rejects; {
			case other == f:
			case f.path == "-" && other.path == "-":
				return cli.Usage(cmd, "only one file can be standard input")
			case rejects != "" && samePath(rejects, other.path):
				return cli.Usage(cmd, "--rejects would overwrite the input %s", other.path)
			case rejects != "" && other.flags.Rejects != "" && samePath(rejects, other.flags.Rejects):
				return cli.Usage(cmd, "%s and %s need different files for their bad rows; pass --rejects %s for each",
					f.path, other.path, cli.ShellQuote(f.path+":FILE"))
			}
		}
	}
	return nil
}

func samePath(a, b string) bool {
	first, _ := os.Stat(a) // a missing file is the same as none
	second, _ := os.Stat(b)
	absoluteA, _ := filepath.Abs(a)
	absoluteB, _ := filepath.Abs(b)
	return os.SameFile(first, second) || absoluteA == absoluteB
}

// explainOptions adds to the error of a file that an option may have been meant for another one.
func (r *appImport) explainOptions(err error) error {
	if _, explained := errors.AsType[*cli.Failure](err); explained || len(r.files) == 1 {
		return err
	}
	return cli.Fail("an option applies to all files, unless its value starts with EVENT: or FILE:, as in --map "+
		r.files[0].event+":FIELD=COLUMN", "%w", err)
}
