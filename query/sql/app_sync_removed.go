package sql

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const maxCheckedRows = 100_000

// rowIDColumn is TIME/SEQ/OWNER. Synced files store it, so its form must not change.
var rowIDColumn = metadata("granary_row", typeText, func(r *scan.Row, b *[]byte) value {
	*b = fmt.Appendf((*b)[:0], "%d/%d/%s", r.Time, r.Seq, ownerInID(string(r.Key)))
	return text(*b)
}).hide()

// ownerInID returns a grain key without its app, in ASCII.
func ownerInID(key string) string {
	_, owner, _ := strings.Cut(key, "/")
	return (&url.URL{Path: owner}).EscapedPath()
}

// syncedRow is a parsed row id.
type syncedRow struct {
	entities.RecordID
	ownerHash uint64
	time      int64
	removed   bool
}

func parseRowID(appName, id string) (syncedRow, bool) {
	parts := strings.SplitN(id, "/", 3)
	if len(parts) < 3 {
		return syncedRow{}, false
	}
	at, timeErr := strconv.ParseInt(parts[0], 10, 64)
	seq, seqErr := strconv.ParseUint(parts[1], 10, 64)
	owner, ownerErr := url.PathUnescape(parts[2])
	row := syncedRow{RecordID: entities.RecordID{Owner: appName + "/" + owner, Seq: seq}, time: at}
	row.ownerHash = app.KeyHash(row.Owner)
	if strings.HasPrefix(parts[2], hashedOwner[:1]) {
		_, ownerErr = fmt.Sscanf(parts[2], hashedOwner, &row.ownerHash)
	}
	return row, errors.Join(timeErr, seqErr, ownerErr) == nil
}

// FindRemoved is SyncService.FindRemovedRows.
func (s *Synced) FindRemoved(ctx context.Context, req *sqlv1.FindRemovedRowsRequest,
) (*sqlv1.FindRemovedRowsResponse, error) {
	if len(req.Rows) > maxCheckedRows {
		return nil, answer.Invalid(InvalidSQL, "rows", "must have at most %d ids", maxCheckedRows)
	}
	rows := make([]syncedRow, len(req.Rows))
	for i, id := range req.Rows {
		row, ok := parseRowID(s.app.name(), id)
		if !ok {
			return nil, answer.Invalid(InvalidSQL, "rows", "%.100q is not a row id", id)
		}
		rows[i] = row
	}
	if !req.OnlyErased { // first, because an erasure deletes the owner's retractions
		err := s.markRetracted(ctx, rows)
		if err != nil {
			return nil, err
		}
	}
	erased, err := s.erasures(ctx, req.ErasedFrom)
	if err == nil {
		err = s.addErasedCopies(ctx, req, rows, erased)
	}
	out := &sqlv1.FindRemovedRowsResponse{}
	for i, row := range rows {
		if row.removed || row.time <= max(erased[row.ownerHash], erased[s.eventHash(row)]) {
			out.Rows = append(out.Rows, req.Rows[i])
		}
	}
	return out, err
}

func (s *Synced) markRetracted(ctx context.Context, rows []syncedRow) error {
	g := s.app.Services.Locate.Grains
	first, err := entities.FirstRetraction(ctx, g, s.app.name())
	if err != nil || first == 0 {
		return err
	}
	var ids []entities.RecordID
	for _, row := range rows {
		ids = append(ids, s.recordsOf(row)...)
	}
	retracted, err := entities.Retracted(ctx, g, ids)
	if err != nil {
		return err
	}
	owners := map[string]*pb.Entity{}
	for id := range retracted {
		owners[id.Owner] = nil
	}
	err = entities.Inspect(ctx, g, owners)
	for i, row := range rows {
		for _, id := range s.recordsOf(row) {
			if retracted[id] && owners[id.Owner].GetBorn() <= row.time { // seqs restart after an owner has expired
				rows[i].removed = true
			}
		}
	}
	return err
}

// recordsOf returns the ids under which a row may be retracted.
func (s *Synced) recordsOf(row syncedRow) []entities.RecordID {
	id := row.RecordID
	if s.kind == appplan.TrainingTable || s.event.ShownBy != "" {
		id.Seq /= itemSeq(1, 0)
	}
	ids := []entities.RecordID{id}
	if rowLabelOf(s.event) != nil {
		for i := range s.app.Active.Spec.Labels {
			ids = append(ids, id.RowLabelID(i))
		}
	}
	return ids
}

// erasures returns when each key was last erased, from a time on, by [app.KeyHash].
func (s *Synced) erasures(ctx context.Context, from int64) (map[uint64]int64, error) {
	g, times := s.app.Services.Locate.Grains, map[uint64]int64{}
	shard := g.Table().Shard("", app.DeletionsKind, s.app.name())
	newest := actors.History{Key: s.app.name(), NewestFirst: true}
	for record, err := range g.Records(ctx, shard, app.DeletionsKind, newest) {
		if err != nil || record.Time < from {
			return times, err
		}
		deletion := &pb.Deletion{}
		err = deletion.UnmarshalVT(record.Payload)
		if err != nil {
			return nil, err
		}
		times[deletion.Hash] = max(times[deletion.Hash], record.Time)
	}
	return times, nil
}

func (s *Synced) eventHash(row syncedRow) uint64 {
	return app.ErasedEventHash(row.Owner, s.recordsOf(row)[0].Seq)
}

// addErasedCopies adds the times of the erased texts and events that some rows name. An event leaves the table some
// time after its hash was journaled, so the search for missing rows reads all.
func (s *Synced) addErasedCopies(ctx context.Context, req *sqlv1.FindRemovedRowsRequest, rows []syncedRow,
	times map[uint64]int64,
) error {
	wanted := map[uint64]bool{}
	for _, row := range rows {
		wanted[row.ownerHash], wanted[s.eventHash(row)] = true, true
	}
	g, key := s.app.Services.Locate.Grains, app.ErasedCopiesKey(s.app.name())
	newest := actors.History{Key: key, NewestFirst: true}
	for record, err := range g.Records(ctx, g.Table().Shard("", app.DeletionsKind, key), app.DeletionsKind, newest) {
		if err != nil || req.OnlyErased && record.Time < req.ErasedFrom {
			return err
		}
		erased := &pb.KeptEvents{}
		if err := erased.UnmarshalVT(record.Payload); err != nil {
			return err
		}
		for _, hash := range erased.Hashes {
			if wanted[hash] {
				times[hash] = max(times[hash], record.Time)
			}
		}
	}
	return nil
}

func (s *Synced) lastErasure(ctx context.Context) (int64, error) {
	last := &pb.Deleted{}
	err := s.app.Services.Locate.Grains.Get(ctx, app.DeletionsKind+"/"+s.app.name(), last)
	return last.Time, err
}

// expiredThrough returns the journal times up to which retention or a ttl may have removed the events of some owners.
func (s *Synced) expiredThrough(ctx context.Context) (map[string]int64, error) {
	state, through := s.app.State, map[string]int64{}
	note := func(prefix string, time int64) {
		if time >= state.Created {
			through[ownerInID(prefix)] = max(through[ownerInID(prefix)], time)
		}
	}
	note("", state.ExpiredBefore)
	request := eventlog.Request(s.app.name(), app.EventType)
	request.Time.To = 1 // selects no row
	for page, err := range s.app.Scanner.Pages(ctx, request) {
		if err != nil {
			return nil, err
		}
		note("", page.ExpiredBefore)
	}
	now := s.app.Scanner.Now().UnixMicro()
	for _, entity := range registrykind.Expiring(state) {
		idle := now - entity.TtlMicros
		note(s.app.ByGrainName(appplan.GrainName(entity)).Prefix, idle)
		note(appplan.LabelStore(s.app.name()+"/"), idle) // they expire with the owners of their events
		if s.ownsLabels(entity.Name) {
			note("", idle)
		}
	}
	return through, nil
}

// ownsLabels reports whether an entity may store events that label those of the table.
func (s *Synced) ownsLabels(entity string) bool {
	isItsRole := func(role string) bool { return spec.EntityOf(s.app.Active.Spec, role).GetName() == entity }
	for _, o := range s.app.State.Active.Owners {
		for _, given := range s.app.Active.Event(o.Event).Gives {
			if given.Label.Event == s.event.Name && slices.ContainsFunc(o.Entities, isItsRole) {
				return true
			}
		}
	}
	return false
}
