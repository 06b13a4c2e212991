// Package dataset reads transactions, ratings and events of any kind from a user's file, in time order and with
// bounded memory.
//
// A command opens the file with package tabular, which turns each format into cells. This package maps the columns to
// fields, and types and sorts the rows into a [Set]. Package importer publishes a set so that no row counts twice, and
// starter writes a first app for a file. Package export goes the other way, from SQL results to Parquet.
//
// Invariant: an ambiguous value is an error, never a guess.
package dataset

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"slices"
	"sort"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/extsort"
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
	// Charges is the sign or side of a charge: "positive", "negative", "debit" or "credit".
	Charges string
	// RefundIf has conditions as in Where. A transaction that meets all of them is a refund.
	RefundIf []string
	// Totals asks for Summary.Totals.
	Totals bool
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
	format format[T]
}

// Summary describes a Set.
type Summary struct {
	Table *tabular.Table
	// Rows counts the rows in the file, and Len the entries of the set. A row with a refunded amount has two.
	Rows, Len int
	// Duplicates counts the repeats that were left out, and Bad the rejected rows.
	Duplicates, Bad int
	// Skipped counts the rows left out for a missing value, and Filtered those left out by Options.Where.
	Skipped, Filtered int
	// TotalRows counts the rows of totals, which are left out and not among Rows. FirstTotal is the line of the first.
	TotalRows, FirstTotal int
	// Replaced counts the rows of a catalogue that a later row with the same key overwrites.
	Replaced int
	// Dropped names the columns and nested members that an app will not store.
	Dropped []string
	// Unpaid counts the failed and pending payments that were left out, by a reason such as "Status=failed".
	Unpaid map[string]int
	// Preview has the first entries in file order.
	Preview []Preview
	// Totals has the charges and refunds of each currency.
	Totals []Total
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
	// derived marks the second entry of a row.
	derived bool
}

// parsed is a row in the form that is sorted.
type parsed struct {
	time time.Time
	// id is empty for a row without one.
	id, body extsort.Record
	// labels follow the body, but do not tell rows without an id apart.
	labels extsort.Record
	// unpaid is the reason why a skipped row is no payment.
	unpaid string
}

// format is what differs between the types of rows.
type format[T any] struct {
	// idName says what identifies a row.
	idName string
	// parse appends to an empty p. It returns false to skip the row.
	parse  func(r *tabular.Row, p *parsed) bool
	decode func(position, extsort.Record) T
	// derive, if set, returns the time of a row's second entry. It gets what decode gets.
	derive  func(extsort.Record) (time.Time, bool)
	preview func(T) []Value
	// same, if set, reports whether two rows with one id have equal values although their bytes differ.
	same func(x, y T) bool
	// merge, if set, takes different rows with one id. It returns the record of which they are parts, for decode, or
	// why all of them are bad. It returns neither if they are not parts.
	merge func(rows []T) (extsort.Record, error)
	// partOf, if set, returns the id of a bad row that may be such a part, or nil. The other parts are then bad too.
	partOf func(*tabular.Row) extsort.Record
}

// All yields the rows. Iterations may be repeated and nested.
func (s *Set[T]) All() iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for data, err := range s.sorted.All() {
			var row T
			if r := extsort.Record(data); err == nil {
				at, line, derived, occurrence := r.NextInt(), r.NextInt(), r.NextBool(), r.NextInt()
				row = s.format.decode(position{int(line), time.UnixMicro(at).UTC(), occurrence, derived}, r)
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
	s := &Set[T]{Summary: Summary{Table: t, Unpaid: map[string]int{}}, format: f}
	reject := func(e *tabular.RowError) error {
		if s.Bad++; o.Reject == nil || e.NeedsOption {
			return e
		}
		return o.Reject(e)
	}
	var byID extsort.Sorter
	defer byID.Close()
	if err := s.parseAll(&byID, reject); err != nil {
		return nil, err
	}
	if err := s.addDistinct(ctx, &byID, reject); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Set[T]) parseAll(byID *extsort.Sorter, reject func(*tabular.RowError) error) error {
	var p parsed
	var record extsort.Record
	for r, err := range s.Table.Rows() {
		if err != nil {
			return err
		} else if r.CheckTotal() {
			s.TotalRows, s.FirstTotal = s.TotalRows+1, cmp.Or(s.FirstTotal, r.Line)
			continue
		}
		p = parsed{id: p.id[:0], body: p.body[:0], labels: p.labels[:0]}
		if s.Rows++; r.Err == nil && !s.Table.Where.Matches(r) {
			s.Filtered++
		} else if keep := r.Err == nil && s.format.parse(r, &p); r.Err != nil {
			err = cmp.Or(reject(r.Err), s.addBadPart(byID, r))
		} else if p.unpaid != "" {
			s.Unpaid[p.unpaid]++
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
	if s.Rows > 0 && s.Filtered == s.Rows {
		return fmt.Errorf("no row meets --where; check its values against the file, which has %s", s.Table.Examples())
	}
	return nil
}

// addBadPart records a bad row's id. Its line is negated, so that it sorts before the good rows with that id.
func (s *Set[T]) addBadPart(byID *extsort.Sorter, r *tabular.Row) error {
	if s.format.partOf == nil {
		return nil
	}
	id := s.format.partOf(r)
	if id == nil {
		return nil
	}
	return byID.Add(extsort.Record{}.Text(string(id)).Int(-int64(r.Line)).Bool(true))
}

func (s *Set[T]) addDistinct(ctx context.Context, byID *extsort.Sorter, reject func(*tabular.RowError) error) error {
	var firstID string
	var occurrence, badLine int64
	var group []groupRow // the rows with the current id
	for data, err := range byID.All() {
		if err != nil {
			return err
		}
		r := extsort.Record(data)
		id, line, hasID := r.NextText(), r.NextInt(), r.NextBool()
		occurrence++
		if id != firstID {
			err = s.addGroup(group, reject)
			firstID, group, occurrence, badLine = id, group[:0], 0, 0
		}
		switch {
		case err != nil:
		case ctx.Err() != nil:
			err = ctx.Err()
		case line < 0:
			badLine = -line
		case badLine > 0:
			problem := fmt.Sprintf("has the same %s as line %d, which is bad", s.format.idName, badLine)
			err = reject(&tabular.RowError{Line: int(line), Problem: problem})
		case !hasID:
			err = s.addRow(line, occurrence, r)
		case len(group) > 0 && s.isRepeat(r, group[0].record):
			s.Duplicates++
		case len(group) <= maxMergedRows:
			group = append(group, groupRow{line, slices.Clone(r)})
		default:
			err = reject(s.conflict(line, group[0].line))
		}
		if err != nil {
			return err
		}
	}
	return s.addGroup(group, reject)
}

// maxMergedRows bounds the rows with one id that are kept in memory.
const maxMergedRows = 1000

// groupRow is one of the rows with an id. Its record starts with its time.
type groupRow struct {
	line   int64
	record extsort.Record
}

func (s *Set[T]) conflict(line, first int64) *tabular.RowError {
	problem := fmt.Sprintf("has the same %s as line %d, but other values", s.format.idName, first)
	return &tabular.RowError{Line: int(line), Problem: problem}
}

// addGroup adds at most one entry for the rows with one id.
func (s *Set[T]) addGroup(group []groupRow, reject func(*tabular.RowError) error) error {
	merged, fault := s.mergeGroup(group)
	if merged != nil {
		first := group[0]
		return s.addRow(first.line, 0, append(extsort.Record{}.Int(first.record.NextInt()), merged...))
	}
	for i, row := range group {
		var err error
		switch {
		case fault != nil:
			err = reject(&tabular.RowError{Line: int(row.line), Problem: fault.Error()})
		case i == 0:
			err = s.addRow(row.line, 0, row.record)
		default:
			err = reject(s.conflict(row.line, group[0].line))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Set[T]) mergeGroup(group []groupRow) (extsort.Record, error) {
	if len(group) < 2 || s.format.merge == nil {
		return nil, nil
	}
	var rows []T
	for _, row := range group {
		row.record.NextInt() // the time
		rows = append(rows, s.format.decode(position{line: int(row.line)}, row.record))
	}
	return s.format.merge(rows)
}

// isRepeat compares two rows, each of which starts with its time.
func (s *Set[T]) isRepeat(x, y extsort.Record) bool {
	if bytes.Equal(x, y) {
		return true
	}
	f := s.format
	return f.same != nil && x.NextInt() == y.NextInt() && f.same(f.decode(position{}, x), f.decode(position{}, y))
}

func (s *Set[T]) addRow(line, occurrence int64, r extsort.Record) error {
	at := position{line: int(line), time: time.UnixMicro(r.NextInt()).UTC(), occurrence: occurrence}
	if err := s.add(at, r); err != nil || s.format.derive == nil {
		return err
	}
	if at.time, at.derived = s.format.derive(r); at.derived {
		return s.add(at, r)
	}
	return nil
}

func (s *Set[T]) add(at position, r extsort.Record) error {
	if s.Len++; s.Len == 1 || at.time.Before(s.First) {
		s.First = at.time
	}
	if at.time.After(s.Last) {
		s.Last = at.time
	}
	if i := sort.Search(len(s.Preview), func(i int) bool { return s.Preview[i].Line > at.line }); i < previewRows {
		s.Preview = slices.Insert(s.Preview, i, Preview{at.line, s.format.preview(s.format.decode(at, r))})
		s.Preview = s.Preview[:min(len(s.Preview), previewRows)]
	}
	record := make(extsort.Record, 0, 256).Int(at.time.UnixMicro()).Int(int64(at.line)).Bool(at.derived)
	return s.sorted.Add(append(record.Int(at.occurrence), r...))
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
