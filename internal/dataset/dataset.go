// Package dataset reads transactions, ratings and events of any kind from a user's file, in time order and with
// bounded memory.
package dataset

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/tabular"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Limits of the gateway and the built-in kinds.
const (
	maxKeyBytes = 512
	maxIDBytes  = 128
	maxFuture   = 5 * time.Minute
)

var timeAliases = []string{"timestamp", "datetime", "date", "ts", "eventtime", "createdat", "createddate", "created"}

// Options say how to read a file.
type Options struct {
	tabular.Options
	// AmountUnit is "major" or "minor". The default is major, unless the column's name says otherwise.
	AmountUnit string
	// Charges is the sign of a charge: "positive" or "negative".
	Charges string
	// Round allows amounts with fractions of the minor unit.
	Round bool
	// Scale is the highest rating. The default is 5.
	Scale uint
	// Reject receives each bad row, which is skipped unless it returns an error. Without it, a bad row is an error.
	Reject func(*tabular.RowError) error
}

// Set is the good rows of a file, in time order and without repeats. Rows with equal times stay in file order: an order
// by content would make each row predictable from the one before it.
type Set[T any] struct {
	Summary
	sorted extsort.Sorter
	decode func(position, extsort.Record) T
}

// Summary describes a Set.
type Summary struct {
	Table *tabular.Table
	// Len counts the rows in the set, Duplicates the repeats that were left out, and Bad the rejected rows.
	Len, Duplicates, Bad int
	// Skipped counts the rows left out on request.
	Skipped int
	// First and Last are the earliest and latest time. They are zero if the rows have no times.
	First, Last time.Time
}

// Has reports whether the file provides a field.
func (s *Summary) Has(field string) bool {
	return slices.ContainsFunc(s.Table.Columns, func(c *tabular.Column) bool { return c.Field == field && c.Present() })
}

// position locates a row. occurrence numbers identical rows that have no id, from 0.
type position struct {
	line       int
	time       time.Time
	occurrence int64
}

// parsed is a row in the form that is sorted.
type parsed struct {
	time time.Time
	// id is empty for a row without one.
	id, body extsort.Record
	// labels follow the body, but do not tell rows without an id apart.
	labels extsort.Record
}

// format is what differs between the types of rows.
type format[T any] struct {
	// idName says what identifies a row.
	idName string
	// parse appends to an empty p. It returns false to skip the row.
	parse  func(r *tabular.Row, p *parsed) bool
	decode func(position, extsort.Record) T
}

// All yields the rows. Iterations may be repeated and nested.
func (s *Set[T]) All() iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for data, err := range s.sorted.All() {
			var row T
			if r := extsort.Record(data); err == nil {
				at, line, occurrence := r.NextInt(), r.NextInt(), r.NextInt()
				row = s.decode(position{int(line), time.UnixMicro(at).UTC(), occurrence}, r)
			}
			if !yield(row, err) {
				return
			}
		}
	}
}

// Close releases the temporary file.
func (s *Set[T]) Close() { s.sorted.Close() }

// Reader is ReadTransactions, ReadRatings or Schema.Read.
type Reader[T any] func(context.Context, io.ReaderAt, Options) (*Set[T], error)

// FromStream reads a stream with default options. The name is for error messages.
func FromStream[T any](name string, in io.Reader, read Reader[T]) (set *Set[T], err error) {
	file, err := tabular.Spool(in)
	if err == nil {
		defer file.Close()
		set, err = read(context.Background(), file, Options{})
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return set, nil
}

// read sorts the rows twice: by id to find repeats, then by time.
func read[T any](ctx context.Context, t *tabular.Table, o Options, f format[T]) (*Set[T], error) {
	s := &Set[T]{Summary: Summary{Table: t}, decode: f.decode}
	reject := func(e *tabular.RowError) error {
		if s.Bad++; o.Reject == nil || e.NeedsOption {
			return e
		}
		return o.Reject(e)
	}
	var byID extsort.Sorter
	defer byID.Close()
	if err := s.parseAll(f, &byID, reject); err != nil {
		return nil, err
	}
	if err := s.addDistinct(ctx, &byID, f.idName, reject); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Set[T]) parseAll(f format[T], byID *extsort.Sorter, reject func(*tabular.RowError) error) error {
	var p parsed
	var record extsort.Record
	for r, err := range s.Table.Rows() {
		if err != nil {
			return err
		}
		p = parsed{id: p.id[:0], body: p.body[:0], labels: p.labels[:0]}
		if keep := r.Err == nil && f.parse(r, &p); r.Err != nil {
			err = reject(r.Err)
		} else if !keep {
			s.Skipped++
		} else {
			hasID := len(p.id) > 0
			if !hasID {
				p.id = append(p.id.Int(p.time.UnixMicro()), p.body...)
			}
			record = record[:0].Text(string(p.id)).Int(int64(r.Line)).Bool(hasID).Int(p.time.UnixMicro())
			record = append(append(record, p.body...), p.labels...)
			err = byID.Add(record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Set[T]) addDistinct(
	ctx context.Context, byID *extsort.Sorter, idName string, reject func(*tabular.RowError) error,
) error {
	var firstID string
	var firstLine, occurrence int64
	var first []byte
	for data, err := range byID.All() {
		if err != nil {
			return err
		}
		r := extsort.Record(data)
		id, line, hasID := r.NextText(), r.NextInt(), r.NextBool()
		if occurrence++; id != firstID {
			firstID, firstLine, first, occurrence = id, line, append(first[:0], r...), 0
		}
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
		case occurrence == 0 || !hasID:
			err = s.add(line, occurrence, r)
		case bytes.Equal(r, first):
			s.Duplicates++
		default:
			problem := fmt.Sprintf("has the same %s as line %d, but other values", idName, firstLine)
			err = reject(&tabular.RowError{Line: int(line), Problem: problem})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Set[T]) add(line, occurrence int64, r extsort.Record) error {
	micros := r.NextInt()
	at := time.UnixMicro(micros).UTC()
	if s.Len++; s.Len == 1 || at.Before(s.First) {
		s.First = at
	}
	if at.After(s.Last) {
		s.Last = at
	}
	record := make(extsort.Record, 0, 256).Int(micros)
	return s.sorted.Add(append(record.Int(line).Int(occurrence), r...))
}

// eventTime parses a time that the gateway will accept.
func eventTime(r *tabular.Row, c *tabular.Column) time.Time {
	at := r.Time(c)
	if at.Unix() < 0 {
		r.Fail(c, "is before 1970")
	} else if time.Until(at) > maxFuture {
		r.Fail(c, "is in the future (%s); check --timezone and --date-order", at.Format(time.RFC3339))
	}
	return at
}

type message interface {
	proto.Message
	MarshalVT() ([]byte, error)
}

func newEvent(grain string, at time.Time, m message) *granaryv1.Event {
	payload, _ := m.MarshalVT() // cannot fail for a flat message
	return &granaryv1.Event{
		Grain: grain, Type: string(proto.MessageName(m)), Time: timestamppb.New(at),
		Payload: &granaryv1.Event_Protobuf{Protobuf: payload},
	}
}
