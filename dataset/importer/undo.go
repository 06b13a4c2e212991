package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/rpcretry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// clockSkew is how far the journal time of an owner's shard may lag that of the log's.
const clockSkew = time.Hour

// ErrHistoryExpired ends an undo that could not read all events of the import. The rows stay in the log, because they
// would count twice if they were imported again.
var ErrHistoryExpired = errors.New("history has expired, so some of its events may still count")

// ActorsError refuses an undo after which actors would still count its events, and count them again in a new import.
type ActorsError struct {
	// Actors and MoreActors are as in [UndoReport]. Unread counts the events that were deleted or have expired, whose
	// actors are unknown.
	Actors     []string
	MoreActors bool
	Unread     int
}

func (e *ActorsError) Error() string {
	var names []string
	for _, name := range e.Actors {
		names = append(names, strconv.Quote(name))
	}
	if e.MoreActors {
		names = append(names, "and more")
	}
	if e.Unread > 0 {
		names = append(names, fmt.Sprintf("any that had its deleted or expired events (%d)", e.Unread))
	}
	return "these actors would still count its events, and a new import would count them twice: " +
		strings.Join(names, ", ")
}

// UndoReport counts events, including labels.
type UndoReport struct {
	Retracted        int `json:"retracted"`
	AlreadyRetracted int `json:"alreadyRetracted"`
	// IncompleteKeys is an upper bound on the keys that could not be recomputed.
	IncompleteKeys int `json:"incompleteKeys"`
	// Actors and MoreActors are as in [appv1.RetractEventsResponse].
	Actors     []string `json:"actors,omitempty"`
	MoreActors bool     `json:"moreActors,omitempty"`
}

// maxActors bounds those in a report.
const maxActors = 100

func (r *UndoReport) addActors(page *appv1.UndoImportResponse) {
	all := slices.Compact(slices.Sorted(slices.Values(append(r.Actors, page.Actors...))))
	r.Actors = all[:min(len(all), maxActors)]
	r.MoreActors = r.MoreActors || page.MoreActors || len(all) > maxActors
}

// Found returns the number of the import's stored events.
func (r UndoReport) Found() int { return r.Retracted + r.AlreadyRetracted }

// Undo retracts the events of an undoable import, and lets later imports send its rows again. It can be repeated.
func (o Options) Undo(ctx context.Context, i Import) (report UndoReport, _ error) {
	app, _ := i.App()
	started := time.UnixMicro(i.Summary.StartedAtMicros)
	req := &appv1.UndoImportRequest{App: app, ImportId: i.ID, StartTime: timestamppb.New(started.Add(-clockSkew)),
		ActorsCorrected: o.ActorsCorrected}
	hasActors, err := o.checkUndo(ctx, app, i.ID, started)
	if err == nil && hasActors && !i.undone() {
		err = o.checkActors(ctx, i, proto.CloneOf(req))
	}
	if err != nil {
		return report, err
	}
	err = o.writeLog(ctx, i.grain(), &importlogv1.Undo{})
	if err != nil {
		return report, err
	}

	atMost, published := i.Counts()
	if i.Summary.Exact {
		atMost = published
	}
	expired, recomputed := false, 0
	for more := true; more; more = req.PageToken != "" {
		if recomputed == 0 {
			o.Progress("undoing", report.Found(), max(published, report.Found()))
		} else {
			o.Progress("recomputing", recomputed, max(recomputed, report.Found()))
		}
		page, err := o.undoPage(ctx, req)
		if err != nil {
			return report, err
		}
		report.Retracted += int(page.Retracted)
		report.AlreadyRetracted += int(page.AlreadyRetracted)
		report.IncompleteKeys += int(page.IncompleteKeys)
		report.addActors(page)
		recomputed += int(page.Recomputed)
		expired = expired || page.HistoryExpired
		req.PageToken = page.NextPageToken
	}
	switch {
	case !expired || report.Found() >= atMost || i.undone():
	case o.Rebuild == nil:
		err = ErrHistoryExpired
	default:
		err = o.Rebuild(ctx, app)
	}
	if err != nil {
		return report, err
	}
	return report, o.writeLog(ctx, i.grain(), &importlogv1.Undo{Finished: true})
}

// checkUndo finds the usual refusals before the log changes, because an unfinished undo stops overlapping imports.
// It reports whether the app has actors that a dry run can name.
func (o Options) checkUndo(ctx context.Context, app, id string, started time.Time) (hasActors bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, o.RetryFor)
	defer cancel()
	future := timestamppb.New(started.AddDate(100, 0, 0)) // an empty page checks only the role
	_, err := o.undoPage(ctx, &appv1.UndoImportRequest{App: app, ImportId: id, StartTime: future, DryRun: true})
	if err != nil {
		return false, err
	}
	r, err := appv1.NewAppServiceClient(o.Conn).GetApp(ctx, &appv1.GetAppRequest{App: app})
	if pending := r.GetApp().GetPending(); pending.GetApplyTime().AsTime().After(started) {
		return false, fmt.Errorf("version %d is backfilling the import's events; see granary app show %s",
			pending.GetNumber(), app)
	}
	return len(r.GetApp().GetActive().GetSpec().GetActors()) > 0, err
}

// checkActors reads the whole import first, because a node refuses only the page that has an actor's event.
func (o Options) checkActors(ctx context.Context, i Import, req *appv1.UndoImportRequest) error {
	_, published := i.Counts()
	var found UndoReport
	req.DryRun = true
	for more := true; more; more = req.PageToken != "" {
		o.Progress("undoing", 0, published)
		page, err := o.undoPage(ctx, req)
		if err != nil {
			return err
		}
		found.Retracted += int(page.Retracted)
		found.addActors(page)
		req.PageToken = page.NextPageToken
	}
	unread := max(0, published-found.Retracted)
	if o.ActorsCorrected || len(found.Actors)+unread == 0 {
		return nil
	}
	return &ActorsError{found.Actors, found.MoreActors, unread}
}

// undoPage has no deadline, because a page may replay the history of busy keys.
func (o Options) undoPage(ctx context.Context, req *appv1.UndoImportRequest) (*appv1.UndoImportResponse, error) {
	return callWithRetries(ctx, o.RetryFor, appv1.NewRetractionServiceClient(o.Conn).UndoImport, req)
}

// callWithRetries makes a call that is safe to repeat.
func callWithRetries[Req, Res any](ctx context.Context, within time.Duration,
	call func(context.Context, Req, ...grpc.CallOption) (Res, error), req Req,
) (Res, error) {
	backoff := retry.Backoff{Within: within}
	for {
		res, err := call(ctx, req)
		st := status.Convert(err)
		if !rpcretry.Allowed(st.Code()) || !backoff.Wait(ctx, rpcretry.Delay(st.Proto())) {
			return res, err
		}
	}
}
