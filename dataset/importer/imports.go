package importer

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains/system/importlog"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// Destination is the kind or app that an import sends to.
type Destination struct {
	// Kind is as in [Options].
	Kind string
	// created keeps out the imports into a deleted app of the same name.
	created int64
}

// AppDestination returns the destination for an app.
func AppDestination(app *appv1.App) Destination {
	return Destination{"app/" + app.Name, app.GetCreateTime().AsTime().UnixMicro()}
}

// App returns the name of the app, if the destination is one.
func (d Destination) App() (string, bool) { return strings.CutPrefix(d.Kind, "app/") }

func (d Destination) prefix() string { return importlog.SummaryPrefix(d.Kind, d.created) }

// Import is an entry of the list of imports.
type Import struct {
	Destination
	// ID is empty if the import ran before the log had summaries.
	ID string
	// Changed is the journal time of the latest update. Only [Options.List] sets it.
	Changed time.Time
	// Summary is set by [Options.Read], if the import exists.
	Summary *importlogv1.Import
}

func (i Import) grain() string { return importlog.Kind.Name + "/" + i.prefix() + i.ID }

// UndoCommand returns the command line that undoes the import.
func (i Import) UndoCommand() string { return "granary import undo " + i.ID }

// Undoable reports whether the import's events are stored with its id.
func (i Import) Undoable() bool {
	_, isApp := i.App()
	return isApp && i.Summary != nil && !i.Summary.Untagged
}

// Counts returns the number of events in the import's files, and how many of them it is known to have stored.
func (i Import) Counts() (events, published int) {
	for _, f := range i.Summary.GetFiles() {
		events += int(f.Events)
		published += int(f.Published)
	}
	return events, published
}

func (i Import) undoing() bool { return i.Summary.GetPhase() == importlogv1.Phase_PHASE_UNDOING }

func (i Import) undone() bool { return i.Summary.GetPhase() == importlogv1.Phase_PHASE_UNDONE }

// List returns the imports into a destination, without their summaries.
func (o Options) List(ctx context.Context, d Destination) (imports []Import, _ error) {
	for g, err := range o.listLog(ctx, d.prefix()) {
		if err != nil {
			return nil, err
		}
		_, id, _ := strings.Cut(g.GetGrain(), d.prefix())
		imports = append(imports, Import{Destination: d, ID: id, Changed: g.GetTime().AsTime()})
	}
	return imports, nil
}

// Read returns an import with its summary.
func (o Options) Read(ctx context.Context, d Destination, id string) (Import, error) {
	i := Import{Destination: d, ID: id}
	if id == "" {
		return i, nil
	}
	r, err := o.readRecord(ctx, i.grain())
	if status.Code(err) == codes.NotFound {
		return i, nil
	}
	i.Summary = r.GetBatch().GetSummary()
	return i, err
}

// importCache reads each import once, so that all of its batches are seen in one phase.
type importCache struct {
	Destination
	byID map[string]Import
}

func (c importCache) get(ctx context.Context, o Options, id string) (Import, error) {
	if i, ok := c.byID[id]; ok {
		return i, nil
	}
	i, err := o.Read(ctx, c.Destination, id)
	if err == nil {
		c.byID[id] = i
	}
	return i, err
}
