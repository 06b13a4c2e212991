package datafile

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
)

// AppFlags describe a file of an app's events and their labels.
type AppFlags struct {
	Schema dataset.AppSchema
	// label is nil without --label.
	label *string
}

// AddTo adds the flags of a file, and those of an app's events.
func (f *AppFlags) AddTo(a *cli.App, cmd *cobra.Command, in *Flags) {
	f.Schema.Multiply = map[string]string{}
	f.Schema.SKUs = map[string]string{}
	f.Schema.Warn = func(text string) { fmt.Fprintln(a.Err, "warning:", cli.Plain(text)) }
	in.AddFileFlags(cmd)
	cmd.Flags().Func("multiply", "scale a numeric field, as `field=factor`; repeatable",
		func(text string) error { return AssignField(f.Schema.Multiply, text) })
	cmd.Flags().Func("skus", "replace a field's SKUs by their products in a shop's export, as `field=file`; repeatable",
		func(text string) error { return AssignField(f.Schema.SKUs, text) })
	cmd.Flags().Func("label", "`column` with the label (default: named like the label)", func(text string) error {
		f.label = &text
		return nil
	})
}

// UseLabels reads some labels from the file. The flag --label is for the first.
func (f *AppFlags) UseLabels(in *Flags, names []string) error {
	switch f.Schema.Labels = names; {
	case f.label == nil, *f.label == "" && len(names) == 0:
		return nil
	case len(names) == 0:
		return cli.Fail("add a label to the app, or omit --label", "--label: the event %s has no label",
			f.Schema.Event().Name)
	}
	return AssignField(in.Map, names[0]+"="+*f.label)
}

// Read reads and validates a file of the events, and reports the skipped rows.
func (f *AppFlags) Read(ctx context.Context, a *cli.App, path string, in *Flags,
) (*dataset.Set[dataset.AppEvent], error) {
	return readFile(ctx, a, path, in, f.Schema.Read)
}
