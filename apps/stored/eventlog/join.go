package eventlog

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/pace"
)

// Join puts whole events together from their records.
type Join struct {
	// NeedsSupplied, if set, selects by its first record each event that must wait for its supplied values. Those may
	// come at the end of the journal, so such events pass through a sort that spills to temporary files.
	NeedsSupplied func(*Event) bool
	// Reserve is as in [extsort.Space].
	Reserve func(bytes int64) error
}

// Events yields each event once, and no marks. Each owner's records must come in journal order. An event whose last
// Recheck is not among them stays provisional. The events share no memory with the pages.
func (j Join) Events(ctx context.Context, pages iter.Seq2[*scan.Page, error]) iter.Seq2[*Event, error] {
	return func(yield func(*Event, error) bool) {
		r := joiner{Join: j, yield: yield, open: map[arrival][]*Event{}}
		r.sorter.Space.Reserve = j.Reserve
		r.sorter.Work.Yield = func() { pace.Yield(ctx) }
		defer r.sorter.Close()
		err := r.addPages(pages)
		if err == nil {
			err = r.addSorted()
		}
		if err == nil {
			err = r.flush()
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

var errStopped = errors.New("the caller needs no more events")

// arrival is what all records of an event have in common. The events of one batch may share it.
type arrival struct {
	owner string
	time  int64
}

type joiner struct {
	Join
	yield func(*Event, error) bool
	// open has the events that wait for a Recheck.
	open map[arrival][]*Event
	// sorter has an arrival, a seq, and then either supplied values or the record that they precede.
	sorter extsort.Sorter
}

func (j *joiner) addPages(pages iter.Seq2[*scan.Page, error]) error {
	for page, err := range pages {
		for i := 0; err == nil && i < len(page.Rows); i++ {
			err = j.addRow(page.Rows[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (j *joiner) addRow(row scan.Row) error {
	row.Data, row.Value = slices.Clone(row.Data), slices.Clone(row.Value)
	e, err := Decode(&row)
	switch {
	case e == nil:
		return err
	case e.Mark.GetSeq() != 0 && j.NeedsSupplied != nil:
		return j.sorter.Add(sortKey(e.Owner, e.Mark.Arrived, e.Mark.Seq).Bool(false).Text(string(e.Mark.Supplied)))
	case e.Mark != nil:
		return nil
	case !j.needsSort(e):
		return j.add(e, row.Value)
	}
	r := sortKey(e.Owner, e.Arrived, e.Seq).Bool(true).Text(row.Type).Text(e.Source).Text(e.ID)
	return j.sorter.Add(r.Text(string(row.Data)).Text(string(row.Value)))
}

// needsSort sends a Recheck the same way as its event.
func (j *joiner) needsSort(e *Event) bool {
	if j.NeedsSupplied == nil {
		return false
	}
	if e.IsRecheck() {
		return !slices.ContainsFunc(j.open[arrival{e.Owner, e.Arrived}], e.continues)
	}
	return j.NeedsSupplied(e)
}

func sortKey(owner string, arrived int64, seq uint64) extsort.Record {
	return extsort.Record{}.Text(owner).Int(arrived).Int(int64(seq))
}

func (j *joiner) addSorted() error {
	var key, supplied []byte
	for record, err := range j.sorter.All() {
		if err != nil {
			return err
		}
		r := extsort.Record(record)
		row := scan.Row{Key: []byte(r.NextText()), Time: r.NextInt(), Seq: uint64(r.NextInt()), Outcome: scan.Applied}
		if next := record[:len(record)-len(r)]; !bytes.Equal(next, key) {
			key, supplied = slices.Clone(next), nil
		}
		isRecord := r.NextBool()
		if !isRecord {
			supplied = append(supplied, r.NextText()...)
			continue
		}
		row.Type, row.Source, row.ID = r.NextText(), []byte(r.NextText()), []byte(r.NextText())
		row.Data, row.Value = []byte(r.NextText()), []byte(r.NextText())
		e, _ := Decode(&row) // addRow has decoded it before
		e.Supplied = supplied
		err = j.add(e, row.Value)
		if err != nil {
			return err
		}
	}
	return nil
}

// add takes a record with its Routing, and yields its event unless a Recheck follows.
func (j *joiner) add(record *Event, value []byte) error {
	e, at := record, arrival{record.Owner, record.Arrived}
	if record.IsRecheck() {
		i := slices.IndexFunc(j.open[at], record.continues)
		if i < 0 {
			return nil
		}
		e = j.open[at][i]
		j.open[at] = slices.Delete(j.open[at], i, i+1)
		if len(j.open[at]) == 0 {
			delete(j.open, at)
		}
		e.Rechecks = append(e.Rechecks, record.Seq)
		_ = e.addTurn(value) // the record was decoded from it
	}
	if e.Provisional || e.Undecided {
		j.open[at] = append(j.open[at], e)
	} else if !j.yield(e, nil) {
		return errStopped
	}
	return nil
}

// continues reports whether a Recheck is the next turn of an event with the same arrival. An undecided event has a
// unique id, so a scan for decisions may leave out parts of it.
func (e *Event) continues(open *Event) bool {
	if e.recheck.Id != open.CaseID {
		return false
	}
	equal := proto.Equal(e.Event, open.Event) || open.Redacted != nil && e.Type == open.Type && e.Json == open.Json
	return open.Undecided || int(e.recheck.Attempts) == len(open.Rechecks) && equal
}

func (j *joiner) flush() error {
	for _, events := range j.open {
		for _, e := range events {
			if !j.yield(e, nil) {
				return errStopped
			}
		}
	}
	return nil
}
