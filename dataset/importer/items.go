package importer

import (
	"iter"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/dataset"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Input is the events of a file, in the order of publication.
type Input struct {
	Summary *dataset.Summary
	items   iter.Seq2[item, error]
	// logScope precedes the source in the log.
	logScope  string
	transport func([]*part) transport
	// alerts says that the rows raise fraud alerts unless they are history.
	alerts bool

	// These are set for an app. provides has the type of the rows, and the types of their labels.
	app      *appTarget
	event    *appplan.Event
	provides []string
	// snapshot says that the rows are current records, which every import sends again.
	snapshot bool
}

// item is one event. Its hashes are stored in clusters, so what goes into them must never change.
type item struct {
	part *part
	line int
	// time is the row's, also for a label. at is the own time of an app's event.
	time, at time.Time
	// identity survives an edit of the row's values, and content does not.
	identity, content int64
	// declared is the hash of what an event without store: all keeps, or 0. The log has it as a second entry, under the
	// complement of the identity. It cannot replace content, because it changes with the declared fields.
	declared int64
	// revisable events replace an earlier version of themselves instead of adding to it.
	revisable bool
	// event makes the event of a kind. That of an app is json instead, which may have an id of its own.
	event func() *granaryv1.Event
	json  string
	hasID bool
	size  int
	// label is set if the event is a label of its row.
	label string
	// falseLabels are those that a row offers to its own record.
	falseLabels []rowLabel
	// gives has the labels that the event of an app gives. urgent says that they may change a feature.
	gives  []labelValue
	urgent bool
}

func hash(r extsort.Record) int64 { return int64(xxhash.Sum64(r)) }

func record() extsort.Record { return make(extsort.Record, 0, 128) }

func newInput[T any](s *dataset.Summary, rows iter.Seq2[T, error], convert func(T) item) Input {
	items := func(yield func(item, error) bool) {
		for row, err := range rows {
			if !yield(convert(row), err) {
				return
			}
		}
	}
	return Input{Summary: s, items: items, transport: func(p []*part) transport { return publisher{p[0].Options} }}
}

// Transactions are charges, refunds and, after the delay, labels.
func Transactions(s *dataset.Set[dataset.Transaction], labelDelay time.Duration) Input {
	hasID := s.Has("id")
	in := newInput(&s.Summary, dataset.Timeline(s, labelDelay, time.Now()), func(t dataset.Step) item {
		identity := record().Text("transaction").Text(t.Account).Bool(t.Label)
		if hasID || t.Label {
			identity = identity.Text(t.ID)
		} else {
			identity = identity.Int(t.RowTime.UnixMicro())
		}
		content := record().Text(t.ID).Int(t.Time.UnixMicro()).Text(t.Merchant).Text(t.Currency).Int(t.Cents)
		if t.Label {
			content = record().Bool(t.Fraud)
		}
		return item{line: t.Line, time: t.Time, identity: hash(identity.Bool(t.Cents < 0)), content: hash(content),
			revisable: t.Label, event: t.Event}
	})
	in.alerts = true
	return in
}

// Ratings are identified by action, user, product and time.
func Ratings(s *dataset.Set[dataset.Rating]) Input {
	return newInput(&s.Summary, s.All(), func(r dataset.Rating) item {
		identity := record().Text(r.Action.String()).Text(r.User).Text(r.Product).Int(r.Time.UnixMicro())
		return item{line: r.Line, time: r.Time, identity: hash(identity), content: int64(r.HalfStars),
			revisable: r.Action == dataset.Rated, event: r.Event}
	})
}

// Events are identified by type, key, and id or time.
func Events(s *dataset.Set[dataset.Event], schema *dataset.Schema) Input {
	// One file can yield several events of a type per row, in runs with different constants.
	scope := record().Text(string(schema.Message.FullName()))
	for _, c := range s.Table.Columns {
		if c.Constant != "" && c.Field[0] != '@' {
			scope = scope.Text(c.Field).Text(c.Constant)
		}
	}
	return newInput(&s.Summary, s.All(), func(e dataset.Event) item {
		identity := append(record(), scope...).Text(e.Key).Text(e.ID)
		if e.ID == "" {
			identity = identity.Int(e.Time.UnixMicro())
		}
		content := append(record().Int(e.Time.UnixMicro()).Int(e.Occurrence), e.Payload...)
		event := func() *granaryv1.Event { return schema.Event(e) }
		return item{line: e.Line, time: e.Time, identity: hash(identity), content: hash(content), event: event,
			size: len(e.Payload)}
	})
}
