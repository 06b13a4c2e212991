package remote

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
	remotev1 "github.com/granary-dev/granary/proto/granary/remote/v1"
)

// Numbers of fields in request.proto.
const (
	answerRead      = 2
	answerSettled   = 3
	answerEntries   = 4
	answerNotLeader = 5
	answerRefused   = 6
	answerBehind    = 7
	answerSkew      = 8
)

// verdict is what an answer means for the way of its request.
type verdict uint8

const (
	final     verdict = iota // the shard has answered
	notLeader                // nothing was taken; another node leads the shard, or none
	refused                  // nothing was taken; the node takes nothing at the moment
	behind                   // nothing was taken; a request before this one came back
	skewed                   // nothing was taken; the node does not know what it is about
)

var verdictNames = [...]string{"final", "not leader", "refused", "behind", "skew"}

func (v verdict) String() string { return verdictNames[v] }

// reply is an answer as the tracker of calls sees it.
type reply struct {
	verdict verdict
	// notLeader: who leads, and in which term; 0 if that is not known.
	leader, term uint64
	// refused: why.
	refusal error
	// behind: the order that came back.
	order uint64
	// skewed: what is lacking.
	skew *Skew
	// final: the answer itself, undecoded, and which one.
	id   protowire.Number
	body []byte
}

// decodeReply reads an answer as far as the tracker needs it.
func decodeReply(data []byte) (r reply, err error) {
	var body field
	for rest := data; len(rest) > 0; {
		var f field
		if f, rest, err = nextField(rest); err != nil {
			return r, err
		}
		if f.id < answerPublished || f.id > answerSkew {
			continue
		}
		if body.id != 0 {
			return r, malformed("conflicting response fields %d and %d", body.id, f.id)
		}
		if body, err = f, f.is(protowire.BytesType); err != nil {
			return r, err
		}
	}
	switch body.id {
	case answerPublished, answerRead, answerSettled, answerEntries:
		r.id, r.body = body.id, body.bytes
	case answerNotLeader:
		var m remotev1.NotLeader
		err = unmarshal(&m, body.bytes)
		r.verdict, r.leader, r.term = notLeader, m.GetLeader(), m.GetTerm()
	case answerRefused:
		var m remotev1.Refused
		err = unmarshal(&m, body.bytes)
		r.verdict, r.refusal = refused, refusalOf(&m)
	case answerBehind:
		var m remotev1.Behind
		err = unmarshal(&m, body.bytes)
		r.verdict, r.order = behind, m.GetOrder()
	case answerSkew:
		var m remotev1.Skew
		err = unmarshal(&m, body.bytes)
		r.verdict, r.skew = skewed, &Skew{Why: owned(m.GetWhy()), Kind: owned(m.GetKind()), Have: m.GetHave()}
	default:
		err = malformed("missing or unknown response body")
	}
	return r, err
}

// causes are the errors of a Router that travel.
var causes = map[remotev1.RefusedCause]error{
	remotev1.RefusedCause_REFUSED_CAUSE_OVERLOADED: routing.ErrOverloaded,
	remotev1.RefusedCause_REFUSED_CAUSE_STOPPING:   routing.ErrStopping,
	remotev1.RefusedCause_REFUSED_CAUSE_DISK_FULL:  routing.ErrDiskFull,
	remotev1.RefusedCause_REFUSED_CAUSE_DAMAGED:    routing.ErrDamaged,
}

// refusalOf is the error of the router that refused. One that this version does not know is taken for a node that stops:
// nothing was taken, and another may lead soon.
func refusalOf(m *remotev1.Refused) error {
	if err := causes[m.GetCause()]; err != nil {
		if detail, ok := strings.CutPrefix(m.GetWhy(), err.Error()); ok && detail != "" {
			return fmt.Errorf("%w%s", err, detail)
		}
		return err
	}
	return fmt.Errorf("%w: %s", routing.ErrStopping, m.GetWhy())
}

// refusedAnswer is the answer to what a local router did not take.
func refusedAnswer(err error) []byte {
	m := &remotev1.Refused{Cause: remotev1.RefusedCause_REFUSED_CAUSE_STOPPING, Why: err.Error()}
	for cause, known := range causes {
		if errors.Is(err, known) {
			m.Cause = cause
		}
	}
	return appendMessage(nil, answerRefused, m)
}

func notLeaderAnswer(leader, term uint64) []byte {
	return appendMessage(nil, answerNotLeader, &remotev1.NotLeader{Leader: leader, Term: term})
}

func behindAnswer(order uint64) []byte {
	return appendMessage(nil, answerBehind, &remotev1.Behind{Order: order})
}

func skewAnswer(s *Skew) []byte {
	return appendMessage(nil, answerSkew, &remotev1.Skew{Why: s.Why, Kind: s.Kind, Have: s.Have})
}

func wireLack(l *actors.Lack) *remotev1.Lack {
	if l == nil {
		return nil
	}
	return &remotev1.Lack{Kind: l.Kind, Version: l.Version, Have: l.Have, Grains: uint64(l.Grains)}
}

func lackOf(m *remotev1.Lack) *actors.Lack {
	if m == nil {
		return nil
	}
	return &actors.Lack{Kind: owned(m.GetKind()), Version: m.GetVersion(), Have: m.GetHave(), Grains: int(m.GetGrains())}
}

func outcomeOf(n uint32) (actors.Outcome, error) {
	if n > 0xff {
		return 0, malformed("unknown outcome %d", n)
	}
	return actors.Outcome(n), nil
}

// wireRecords packs records. They travel as entries of the journal do, in a form that is read for ever.
func wireRecords(records []actors.HistoryRecord) *remotev1.Records {
	if len(records) == 0 {
		return nil
	}
	base := records[0].Time
	for i := range records {
		base = min(base, records[i].Time)
	}
	m := &remotev1.Records{Indexes: make([]uint64, len(records)), Ordinals: make([]uint32, len(records))}
	var b entry.Builder
	b.Reset(base)
	for i := range records {
		b.Append(&records[i].Record)
		m.Indexes[i], m.Ordinals[i] = records[i].Index, records[i].Ordinal
	}
	m.Data = b.Close(entry.Header{})
	return m
}

func recordsOf(m *remotev1.Records) ([]actors.HistoryRecord, error) {
	if m == nil {
		return nil, nil
	}
	r, err := entry.Open(m.GetData())
	if err != nil {
		return nil, malformed("%v", err)
	}
	if r.Count != len(m.GetIndexes()) || r.Count != len(m.GetOrdinals()) {
		return nil, malformed("%d records with %d indexes and %d ordinals", r.Count, len(m.GetIndexes()), len(m.GetOrdinals()))
	}
	out := make([]actors.HistoryRecord, 0, min(r.Count, maxLimit))
	for i := range r.Count {
		var h actors.HistoryRecord
		more, err := r.Next(&h.Record)
		if err != nil || !more {
			return nil, malformed("record %d of %d: %v", i, r.Count, err)
		}
		h.Index, h.Ordinal = m.GetIndexes()[i], m.GetOrdinals()[i]
		out = append(out, h)
	}
	if _, err := r.Next(&entry.Record{}); err != nil {
		return nil, malformed("%v", err)
	}
	return out, nil
}

func wireLetter(l *actors.DeadLetter) *remotev1.DeadLetterAnswer {
	m := &remotev1.DeadLetterAnswer{Lineage: l.Lineage, Open: l.Open, Settled: l.Settled, RetriedAs: l.RetriedAs, Became: uint32(l.Became)}
	if l.Record.Type != 0 {
		m.Record = wireRecords([]actors.HistoryRecord{l.Record})
	}
	return m
}

func letterOf(l *actors.DeadLetter, m *remotev1.DeadLetterAnswer) error {
	if m.GetBecame() > 0xff {
		return malformed("unknown record type %d", m.GetBecame())
	}
	l.Lineage, l.Open, l.Settled, l.RetriedAs, l.Became = m.GetLineage(), m.GetOpen(), m.GetSettled(), m.GetRetriedAs(), entry.Type(m.GetBecame())
	records, err := recordsOf(m.GetRecord())
	if err != nil {
		return err
	}
	l.Record = actors.HistoryRecord{}
	if len(records) > 1 {
		return malformed("%d records for one dead letter", len(records))
	}
	if len(records) == 1 {
		l.Record = records[0]
	}
	return nil
}

// appendReadAnswer writes the answer to a read that is done.
func appendReadAnswer(dst []byte, r *actors.Read) []byte {
	m := &remotev1.ReadAnswer{Failed: uint32(r.Failed), Why: r.Why, Lack: wireLack(r.Lack), OldestSeq: r.Oldest}
	switch {
	case r.Failed != actors.Folded:
	case r.Get != nil:
		g := r.Get
		m.Body = &remotev1.ReadAnswer_Get{Get: &remotev1.GetAnswer{State: g.State, Seq: g.Seq, Time: g.Time,
			Lineage: g.Position.Lineage, Index: g.Position.Index, Ordinal: g.Position.Ordinal,
			SnapshotSeq: g.Load.Snapshot, Replayed: g.Load.Replayed}}
	case r.History != nil:
		m.Body = &remotev1.ReadAnswer_History{History: &remotev1.HistoryAnswer{Records: wireRecords(r.History.Records), Lineage: r.History.Lineage, More: r.History.More}}
	case r.List != nil:
		list := &remotev1.ListAnswer{}
		for _, g := range r.List.Grains {
			list.Grains = append(list.Grains, &remotev1.ListedGrain{Key: g.Key, Seq: g.Seq, Time: g.Time})
		}
		m.Body = &remotev1.ReadAnswer_List{List: list}
	case r.Call != nil:
		m.Body = &remotev1.ReadAnswer_Response{Response: r.Call.Response}
	case r.Tail != nil:
		m.Body = &remotev1.ReadAnswer_Tail{Tail: wirePlace(r.Tail.Place)}
		m.ExpiredThrough = r.Tail.Expired
		m.ErasedTombstone = r.Tail.ErasedTombstone
	case r.DeadLetter != nil:
		m.Body = &remotev1.ReadAnswer_DeadLetter{DeadLetter: wireLetter(r.DeadLetter)}
	case r.DeadLetters != nil:
		l := &remotev1.DeadLettersAnswer{Lineage: r.DeadLetters.Lineage}
		for _, at := range r.DeadLetters.Found {
			l.Found = append(l.Found, wireLetterAt(at))
		}
		for _, s := range r.DeadLetters.Summaries {
			l.Summaries = append(l.Summaries, &remotev1.DeadLetterSummary{Event: s.Event, Reason: s.Reason, Sender: s.Sender})
		}
		m.Body = &remotev1.ReadAnswer_DeadLetters{DeadLetters: l}
	case r.Reminders != nil:
		l := &remotev1.RemindersAnswer{More: r.Reminders.More}
		for _, p := range r.Reminders.Pending {
			l.Pending = append(l.Pending, &remotev1.PendingReminder{Key: p.Key, Id: p.ID, Due: p.Due, Every: p.Every, Event: p.Event, Payload: p.Payload})
		}
		m.Body = &remotev1.ReadAnswer_Reminders{Reminders: l}
	}
	return appendMessage(dst, answerRead, m)
}

// decodeReadAnswer reads the outcome of a read into it.
func decodeReadAnswer(r *actors.Read, data []byte) error {
	var m remotev1.ReadAnswer
	err := unmarshal(&m, data)
	if err != nil {
		return err
	}
	if r.Failed, err = outcomeOf(m.GetFailed()); err != nil {
		return err
	}
	r.Why, r.Lack, r.Oldest = owned(m.GetWhy()), lackOf(m.GetLack()), m.GetOldestSeq()
	if r.Failed != actors.Folded {
		return nil
	}
	switch {
	case r.Get != nil && m.GetGet() != nil:
		g := m.GetGet()
		r.Get.State, r.Get.Seq, r.Get.Time = g.GetState(), g.GetSeq(), g.GetTime()
		r.Get.Position = position(g.GetLineage(), g.GetIndex(), g.GetOrdinal())
		r.Get.Load = actors.Load{Snapshot: g.GetSnapshotSeq(), Replayed: g.GetReplayed()}
	case r.History != nil && m.GetHistory() != nil:
		r.History.Lineage, r.History.More = m.GetHistory().GetLineage(), m.GetHistory().GetMore()
		r.History.Records, err = recordsOf(m.GetHistory().GetRecords())
	case r.List != nil && m.GetList() != nil:
		r.List.Grains = nil
		for _, g := range m.GetList().GetGrains() {
			r.List.Grains = append(r.List.Grains, actors.ListedGrain{Key: g.GetKey(), Seq: g.GetSeq(), Time: g.GetTime()})
		}
	case r.Call != nil && m.GetResponse() != nil:
		r.Call.Response = m.GetResponse()
	case r.Tail != nil && m.GetTail() != nil:
		r.Tail.Place, r.Tail.Expired = placeOf(m.GetTail()), m.GetExpiredThrough()
		r.Tail.ErasedTombstone = m.GetErasedTombstone()
	case r.DeadLetter != nil && m.GetDeadLetter() != nil:
		err = letterOf(r.DeadLetter, m.GetDeadLetter())
	case r.DeadLetters != nil && m.GetDeadLetters() != nil:
		lettersOf(r.DeadLetters, m.GetDeadLetters())
		if r.DeadLetters.Read != nil && len(r.DeadLetters.Summaries) != len(r.DeadLetters.Read) {
			return malformed("%d summaries for %d dead letters", len(r.DeadLetters.Summaries), len(r.DeadLetters.Read))
		}
	case r.Reminders != nil && m.GetReminders() != nil:
		r.Reminders.More, r.Reminders.Pending = m.GetReminders().GetMore(), nil
		for _, p := range m.GetReminders().GetPending() {
			r.Reminders.Pending = append(r.Reminders.Pending, actors.PendingReminder{Key: p.GetKey(), ID: p.GetId(), Due: p.GetDue(), Every: p.GetEvery(), Event: p.GetEvent(), Payload: p.GetPayload()})
		}
	default:
		return malformed("response does not match the read: %T", m.GetBody())
	}
	return err
}

func lettersOf(l *actors.DeadLetters, m *remotev1.DeadLettersAnswer) {
	l.Lineage, l.Found, l.Summaries = m.GetLineage(), nil, nil
	for _, at := range m.GetFound() {
		l.Found = append(l.Found, letterAtOf(at))
	}
	for _, s := range m.GetSummaries() {
		l.Summaries = append(l.Summaries, actors.DeadLetterSummary{Event: s.GetEvent(), Reason: s.GetReason(), Sender: s.GetSender()})
	}
}

// appendSettled writes the answer to a settlement that is done.
func appendSettled(dst []byte, in *actors.Settle) []byte {
	m := &remotev1.Settled{Failed: uint32(in.Failed), Why: in.Why, Lack: wireLack(in.Lack)}
	if l := in.Letter; l != nil {
		m.Letter = &remotev1.SettledLetter{Kind: l.Kind, Key: l.Key, Seq: l.Seq, Letter: wireLetter(l)}
	}
	if in.Call != nil {
		m.Response = in.Call.Response
	}
	lineage := in.Result.Position.Lineage
	m.Lineage = lineage
	data := appendResult(nil, &in.Result, lineage)
	m.Result = &remotev1.Result{}
	if err := m.Result.UnmarshalVTUnsafe(data); err != nil {
		panic(err) // it cannot: the two forms are one, as the tests hold
	}
	return appendMessage(dst, answerSettled, m)
}

// decodeSettled reads the outcome of a settlement into it.
func decodeSettled(in *actors.Settle, data []byte) error {
	var m remotev1.Settled
	err := unmarshal(&m, data)
	if err != nil {
		return err
	}
	if in.Failed, err = outcomeOf(m.GetFailed()); err != nil {
		return err
	}
	in.Why, in.Lack, in.Untaken, in.Letter = owned(m.GetWhy()), lackOf(m.GetLack()), false, nil
	if l := m.GetLetter(); l != nil {
		in.Letter = &actors.DeadLetter{Kind: owned(l.GetKind()), Key: owned(l.GetKey()), Seq: l.GetSeq()}
		if err := letterOf(in.Letter, l.GetLetter()); err != nil {
			return err
		}
	}
	if in.Call != nil {
		in.Call.Response = m.GetResponse()
	}
	r := m.GetResult()
	if in.Result.Outcome, err = outcomeOf(r.GetOutcome()); err != nil {
		return err
	}
	lineage := implied(r.GetIndex(), m.GetLineage())
	if r != nil && r.Lineage != nil {
		lineage = r.GetLineage()
	}
	in.Result = actors.Result{Outcome: in.Result.Outcome, Duplicate: r.GetDuplicate(), Deduplicated: r.GetDeduplicated(), Seq: r.GetSeq(),
		Position: position(lineage, r.GetIndex(), r.GetOrdinal()), Reason: owned(r.GetReason()), Reply: r.GetReply(), Deferred: r.GetDeferred()}
	return nil
}

// entriesResult is what Router.Entries returns.
type entriesResult struct {
	entries []*entry.Reader
	behind  routing.Place
	err     error
}

// appendEntries writes what was read of a journal. What could not be read is told of; an error that says nothing about the
// journal is a refusal instead.
func appendEntries(dst []byte, res *entriesResult) []byte {
	m := &remotev1.EntriesAnswer{Behind: wirePlace(res.behind)}
	for _, r := range res.entries {
		m.Entries = append(m.Entries, r.Data())
	}
	var bad *routing.EntryError
	if errors.As(res.err, &bad) {
		m.Failed = &remotev1.EntryFailure{Index: bad.Index, Why: bad.Err.Error(), Corrupt: errors.Is(bad.Err, entry.ErrCorrupt), TooNew: errors.Is(bad.Err, entry.ErrTooNew)}
		m.Failed.Unavailable = errors.Is(bad, routing.ErrArchiveUnavailable)
		m.Failed.Missing = errors.Is(bad, routing.ErrSegmentMissing)
		if expired := new(routing.ExpiredError); errors.As(bad, &expired) {
			m.Failed.ExpiredThrough = expired.Through
		}
	}
	return appendMessage(dst, answerEntries, m)
}

// entryFailure is an error about an entry that another node has told of.
type entryFailure struct {
	why                                   string
	corrupt, tooNew, unavailable, missing bool
}

func (e *entryFailure) Error() string { return e.why }

// Is lets it be taken for the error that the other node met.
func (e *entryFailure) Is(target error) bool {
	return e.corrupt && target == entry.ErrCorrupt || e.tooNew && target == entry.ErrTooNew ||
		e.unavailable && target == routing.ErrArchiveUnavailable || e.missing && target == routing.ErrSegmentMissing
}

// decodeEntries reads what was read of the journal of a shard.
func decodeEntries(shard uint64, data []byte) (res entriesResult, err error) {
	var m remotev1.EntriesAnswer
	if err := unmarshal(&m, data); err != nil {
		return res, err
	}
	res.behind = placeOf(m.GetBehind())
	for _, data := range m.GetEntries() {
		r, err := entry.Open(data)
		if err != nil {
			return entriesResult{}, malformed("%v", err)
		}
		res.entries = append(res.entries, r)
	}
	if f := m.GetFailed(); f != nil {
		var cause error = &entryFailure{owned(f.GetWhy()), f.GetCorrupt(), f.GetTooNew(), f.GetUnavailable(), f.GetMissing()}
		if through := f.GetExpiredThrough(); through != 0 {
			cause = &routing.ExpiredError{Through: through}
		}
		res.err = &routing.EntryError{Shard: shard, Index: f.GetIndex(), Err: cause}
	}
	return res, nil
}
