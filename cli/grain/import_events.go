package grain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/importer"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func importEventsCommand(a *cli.App) *cobra.Command {
	var eventType string
	schema := &dataset.Schema{Multiply: map[string]string{}}
	r := &importRun{app: a, useSchema: func(kind *granaryv1.DescribeResponse) (err error) {
		schema.Kind = kind.GetKind().GetName()
		schema.Message, err = eventDescriptor(kind, eventType)
		return err
	}}
	cmd := r.command(&cobra.Command{
		Use:     "events FILE --kind KIND --type TYPE --key COLUMN",
		Short:   "Import events of any kind",
		Long:    `Imports each row as an event. Columns are matched by name to the fields that "granary kind show" lists.`,
		Example: `  granary import events views.csv --kind user --type Viewed --key visitor --map product=page`,
		RunE: func(cmd *cobra.Command, args []string) error {
			key := cmp.Or(r.input.Map[dataset.KeyField], r.input.Set[dataset.KeyField])
			if r.options.Kind == "" || eventType == "" || key == "" {
				return cli.Usage(cmd, "%s requires --kind, --type, and --key or --key-value", cmd.CommandPath())
			}
			return runImport(cmd.Context(), r, args[0], schema.Read,
				func(s *dataset.Set[dataset.Event]) importer.Input { return importer.Events(s, schema) })
		},
	})
	r.input.AddFileFlags(cmd)
	f := cmd.Flags()
	assign := func(to map[string]string, field string) func(string) error {
		return func(text string) error { return datafile.AssignField(to, field+"="+text) }
	}
	f.StringVar(&r.options.Kind, "kind", "", "`kind` of the grains")
	f.StringVar(&eventType, "type", "", "event `type`, by short, full or external name")
	f.Func("key", "`column` with the grain's key", assign(r.input.Map, dataset.KeyField))
	f.Func("key-value", "send all rows to the grain with this `key`", assign(r.input.Set, dataset.KeyField))
	f.Func("time", "`column` with the event time (default: detected)", assign(r.input.Map, dataset.TimeField))
	f.Func("id", "`column` that identifies a row (default: id or event_id)", assign(r.input.Map, dataset.IDField))
	f.Func("multiply", "scale a numeric field, as `field=factor`; repeatable",
		func(text string) error { return datafile.AssignField(schema.Multiply, text) })
	cli.ChoiceFlag(cmd, &schema.Missing, "missing", "`action` for a missing number or time", "reject", "skip", "zero")
	return cmd
}

func eventDescriptor(kind *granaryv1.DescribeResponse, name string) (protoreflect.MessageDescriptor, error) {
	var found []string
	for _, e := range kind.GetKind().GetEvents() {
		if e.GetName() == name || slices.Contains(e.GetExternalTypes(), name) {
			found = []string{e.GetName()}
			break
		}
		if strings.HasSuffix(strings.ToLower("."+e.GetName()), strings.ToLower("."+name)) {
			found = append(found, e.GetName())
		}
	}
	if k := kind.GetKind(); len(found) != 1 {
		return nil, cli.Fail("granary kind show "+cli.ShellQuote(k.GetName()),
			"--type %s must name one event of %s: %s", name, k.GetName(), eventNames(k))
	}
	var set descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(kind.GetFileDescriptorSet(), &set); err != nil {
		return nil, err
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, err
	}
	d, _ := files.FindDescriptorByName(protoreflect.FullName(found[0]))
	if message, ok := d.(protoreflect.MessageDescriptor); ok {
		return message, nil
	}
	return nil, fmt.Errorf("the node sent no schema for %s", found[0])
}
