package retract

import (
	"context"
	"encoding/base64"
	"math"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// maxUndoReplayed is the longest history from which an undo recomputes a key. It does so once for all its events.
const maxUndoReplayed = 10 * entities.MaxReplayed

// maxInexact keys fit in a page token.
const maxInexact = 64

// UndoImport is RetractionService.UndoImport.
func (s *Service) UndoImport(ctx context.Context, req *appv1.UndoImportRequest) (*appv1.UndoImportResponse, error) {
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	progress, err := s.undoProgress(req)
	if err != nil {
		return nil, err
	}
	request := eventRequest(a, "")
	request.Time.From = max(0, req.StartTime.AsTime().UnixMicro())
	page, err := scan.ReadPage(ctx, s.Grains.Caller, request, progress.Cursor)
	if err != nil {
		return nil, err
	}
	stored, err := importedIn(page, a, req.ImportId)
	if err != nil {
		return nil, err
	}
	events := slices.DeleteFunc(slices.Clone(stored), isLine)
	res := &appv1.UndoImportResponse{HistoryExpired: page.ExpiredBefore >= max(a.State.Created, request.Time.From)}
	r := &retractor{Service: s, name: req.App, freesIDs: true, actorsCorrected: req.ActorsCorrected}
	var affected []string
	switch {
	case req.DryRun:
		res.DryRun = true
		res.Retracted, _ = count(events)
		if len(events) > 0 {
			_, affected, err = r.prepare(ctx, events)
		}
	case progress.Rebuilding:
		var inexact []uint64
		inexact, err = s.rebuildKeysOf(ctx, a, stored, maxUndoReplayed, progress.Inexact)
		res.IncompleteKeys = uint32(len(inexact))
		res.Recomputed, _ = count(events)
		progress.Inexact = append(progress.Inexact, inexact...)
		progress.Inexact = progress.Inexact[max(0, len(progress.Inexact)-maxInexact):]
	default:
		err = r.retract(ctx, events)
		if err == nil {
			err = s.freeKeptIDs(ctx, events)
		}
		if err == nil {
			affected, err = s.actorsOf(ctx, a, events)
		}
		all, retracted := count(events)
		res.Retracted, res.AlreadyRetracted = retracted, all-retracted
	}
	res.Actors, res.MoreActors = firstActors(affected)
	switch {
	case err != nil:
		return nil, err
	case !page.Done:
		progress.Cursor = page.Next
	case page.Next.LastHash < math.MaxUint64: // after a split, this repeats some rows
		progress.Cursor = cursorAt(s.Grains, page.Next.LastHash+1)
	case !progress.Rebuilding && !req.DryRun:
		progress.Cursor, progress.Rebuilding = cursorAt(s.Grains, 0), true
	default:
		return res, nil
	}
	token, err := progress.MarshalVT()
	res.NextPageToken = base64.RawURLEncoding.EncodeToString(token)
	return res, err
}

// cursorAt returns the start of the journal for the hashes from one to the end of its shard.
func cursorAt(g *shardcall.Grains, hash uint64) *scanv1.Cursor {
	table := g.Table()
	_, last := table.Range(table.Of(hash))
	return &scanv1.Cursor{FirstHash: hash, LastHash: last}
}

func importedIn(page *scan.Page, a *registry.App, importID string) (events []*ownedEvent, _ error) {
	for i := range page.Rows {
		e, err := eventlog.Decode(&page.Rows[i])
		if err != nil {
			return nil, err
		}
		if isEventOf(a, e) && e.ImportId == importID {
			events = append(events, &ownedEvent{Event: *e})
		}
	}
	return events, nil
}

// freeKeptIDs frees the ids of those among some imported events that RetractEvents has retracted.
func (s *Service) freeKeptIDs(ctx context.Context, events []*ownedEvent) error {
	var earlier []entities.RecordID
	for _, e := range events {
		if !e.retractedNow {
			earlier = append(earlier, e.RecordID)
		}
	}
	kept, err := entities.KeptIDs(ctx, s.Grains, earlier)
	if err != nil {
		return err
	}
	events = slices.DeleteFunc(slices.Clone(events), func(e *ownedEvent) bool { return !kept[e.RecordID] })
	for batch := range slices.Chunk(events, retractBatch) {
		if err := s.commitFreeIDs(ctx, batch); err != nil {
			return unfinished(err)
		}
	}
	return nil
}

func (s *Service) commitFreeIDs(ctx context.Context, batch []*ownedEvent) (err error) {
	events := make([]actors.Event, len(batch))
	for i, e := range batch {
		message := &pb.FreeID{Seq: e.Seq, Arrived: e.Arrived, Source: e.Source, Id: e.ID}
		events[i], err = s.Grains.Event(app.EntityGrain(e.Owner), message)
		if err != nil {
			return err
		}
	}
	_, err = s.Grains.CommitAll(ctx, events)
	return err
}

// undoProgress checks a request, and returns where it continues.
func (s *Service) undoProgress(req *appv1.UndoImportRequest) (*pb.UndoProgress, error) {
	switch {
	case req.ImportId == "":
		return nil, answer.Invalid(registry.InvalidEvent, "import_id", "is required; granary import ls lists the imports")
	case req.StartTime != nil && !req.StartTime.IsValid():
		return nil, answer.Invalid(answer.InvalidTime, "start_time", "must be a valid time")
	case req.PageToken == "":
		return &pb.UndoProgress{Cursor: cursorAt(s.Grains, 0)}, nil
	}
	progress := &pb.UndoProgress{}
	token, err := base64.RawURLEncoding.DecodeString(req.PageToken)
	if err == nil {
		err = progress.UnmarshalVT(token)
	}
	if c := progress.Cursor; err != nil || c == nil || c.FirstHash > c.LastHash {
		return nil, answer.Invalid(answer.InvalidPage, "page_token", "is not from an earlier response; start without one")
	}
	return progress, nil
}
