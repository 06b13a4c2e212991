// Package eventlog reads the stored events of an app. An event is spread over several records of its owner: its first
// turn, the rechecks of a provisional turn, and the marks in which backfills supply values.
//
// Invariant: no other service decodes these records, so all of them see the same events.
package eventlog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/planetscale/vtprotobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Event is a stored event, or a mark. It has what its records have journaled, as far as they were read.
type Event struct {
	*pb.Event
	// RecordID names the first record that was read, and Rechecks has the seqs of the others.
	entities.RecordID
	Rechecks []uint64
	// Arrived is the journal time of the event's first turn. Source and ID let its owner detect a retry.
	Arrived    int64
	Source, ID string

	// These are as in the [pb.Routing] of the last turn.
	Applied                int64
	Provisional, Undecided bool
	CaseID                 string
	LineCount              int
	// CaseIDs has the ids under which any turn has opened a case. Some may be empty.
	CaseIDs []string

	// notified has the actors that its turns have called.
	notified []string

	// Judgment is nil unless one of the records has decided. Time and Review belong to that decision.
	Judgment *pb.Judgment
	Time     int64
	Review   string
	// Decision and Values are what features take from the decision. A Recheck has them even without a Judgment.
	Decision *appv1.Decision
	Values   []byte
	// Supplied has the values that backfills have computed, because the decision lacks them.
	Supplied []byte

	// Labels are those that it gives to other events, and RowLabels its own false labels from an import.
	Labels    []*pb.Labelling
	RowLabels []*pb.RowLabel

	recheck *pb.Recheck
}

// Request returns the scan of some types of records in the histories of an app's entities.
func Request(name string, types ...string) scan.Request {
	return scan.Request{Source: scan.Events, Name: app.EntityKind, Types: types, Keys: scan.Prefix(name + "/"),
		Details: true}
}

// ColumnRequest returns a scan of events and their decisions that columnar copies can serve.
func ColumnRequest(name string, columns *scanv1.Columns) scan.Request {
	r := Request(name, app.EventType, app.RecheckType)
	r.ValueFields = []int32{wire.RoutingApplied, wire.RoutingJudgment, wire.RoutingID, wire.RoutingUndecided,
		wire.RoutingRowLabels}
	r.Columns = columns
	return r
}

// Decode returns what one record has of an event, or nil unless it is an applied Event or Recheck. The result shares
// the row's memory.
func Decode(row *scan.Row) (_ *Event, err error) {
	if row.Outcome != scan.Applied || !wire.HoldsEvent(row.Type) {
		return nil, nil
	}
	e := &Event{Event: &pb.Event{}, RecordID: idOf(row), Arrived: row.Time, Source: string(row.Source), ID: string(row.ID)}
	if row.Type == app.EventType {
		err = e.UnmarshalVTUnsafe(row.Data)
	} else {
		e.recheck = &pb.Recheck{Event: e.Event}
		err = e.recheck.UnmarshalVTUnsafe(row.Data)
		e.Arrived, e.Decision, e.Values = e.recheck.Arrived, e.recheck.Decision, e.recheck.Values
	}
	if err == nil {
		err = e.addTurn(row.Value)
	}
	if err != nil {
		return nil, fmt.Errorf("the record at index %d is not a valid event: %w", row.Position.Index, err)
	}
	return e, nil
}

// DecidedID returns the id of an event that its first turn has decided, or else nil. It does not allocate.
func DecidedID(row *scan.Row) []byte {
	if row.Type != app.EventType {
		return nil
	}
	return wire.IDOf(wire.Decision(row.Value))
}

// DecodeRecord is [Decode] for a record of one grain's history.
func DecodeRecord(r *actors.HistoryRecord) (*Event, error) { return Decode(new(rowOf(r))) }

// Journaled returns the event in a record of any outcome, without the results of its turn. It returns nil for a mark,
// and for any other message. The result shares the row's memory.
func Journaled(row scan.Row) *Event {
	if row.Type != app.EventType {
		return nil
	}
	e := &Event{Event: &pb.Event{}, RecordID: idOf(&row), Arrived: row.Time}
	err := e.UnmarshalVTUnsafe(row.Data)
	if err != nil || e.Mark != nil {
		return nil
	}
	return e
}

// JournaledRecord is [Journaled] for a record of one grain's history.
func JournaledRecord(r *actors.HistoryRecord) *Event { return Journaled(rowOf(r)) }

func rowOf(r *actors.HistoryRecord) scan.Row {
	row := scan.Row{Key: r.Key, Seq: r.Seq, Time: r.Time, Type: r.Event, Data: r.Payload, Value: r.Value(),
		Source: []byte(r.Source), ID: r.ID, Position: entry.Position{Index: r.Index}}
	if r.Type == entry.Input {
		row.Outcome = scan.Applied
	}
	return row
}

func idOf(row *scan.Row) entities.RecordID {
	return entities.RecordID{Owner: string(row.Key), Seq: row.Seq}
}

// addTurn adds the encoded Routing of the event's next record.
func (e *Event) addTurn(value []byte) error {
	var r pb.Routing
	err := r.UnmarshalVTUnsafe(value)
	e.Applied, e.Provisional, e.Undecided, e.CaseID = r.Applied, r.Provisional, r.Undecided, r.Id
	e.CaseIDs = append(e.CaseIDs, r.Id, r.PendingId)
	e.Labels = append(e.Labels, r.Labels...)
	e.notified = append(e.notified, r.Notice.GetActors()...)
	e.LineCount = plan.CountLines(r.Lines)
	e.RowLabels = append(e.RowLabels, r.RowLabels...)
	if r.Judgment != nil {
		e.Judgment, e.Time, e.Review = r.Judgment, r.Time, r.Flag.GetReview()
		e.Decision, e.Values = r.Judgment.Decision, r.Judgment.Values
	}
	return err
}

// Actors returns those that have received or sent it, as ACTOR/KEY. A [ColumnRequest] does not read them.
func (e *Event) Actors() []string {
	if e.Sender == nil {
		return e.notified
	}
	return append(slices.Clip(e.notified), e.Sender.Actor)
}

// IsRecheck reports whether it was decoded from a Recheck alone.
func (e *Event) IsRecheck() bool { return e.recheck != nil }

// DecidedEarlier reports whether it is a Recheck whose event needed no further decision.
func (e *Event) DecidedEarlier() bool { return e.IsRecheck() && !e.recheck.Undecided }

// Decides reports whether it is the Recheck that ends the wait of the undecided event with an id.
func (e *Event) Decides(id string) bool { return e.recheck.GetId() == id && !e.Undecided }

// BelongsTo reports whether it is an event of an app, and not of a deleted one with the same name.
func (e *Event) BelongsTo(a *pb.App) bool { return wire.BelongsTo(e.Applied, a.Created) }

// Read returns the event as the versions of its app read it, with all the values that series have taken from it.
func (e *Event) Read(a *plan.App) plan.Stored {
	stored := a.Read(e.Event, e.Arrived)
	stored.Decision, stored.Values = e.Decision, slices.Concat(e.Values, e.Supplied)
	return stored
}

// DecodeReply reads an owner's reply to an event, and the labels that its record holds. They may share the reply's
// memory.
func DecodeReply(reply []byte) (*pb.Stored, []*pb.RowLabel, error) {
	var packed anypb.Any
	err := packed.UnmarshalVTUnsafe(reply)
	if err != nil || !strings.HasSuffix(packed.TypeUrl, "/granary.entity.v1.Routing") {
		stored := &pb.Stored{}
		return stored, nil, shardcall.DecodeReply(reply, stored)
	}
	var r pb.Routing
	err = r.UnmarshalVTUnsafe(packed.Value)
	return entitykind.Reply(&r), r.RowLabels, err
}
