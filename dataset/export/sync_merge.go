package export

import (
	"cmp"
	"context"
	"fmt"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// mergedDay describes the rows that a merge has given a day.
type mergedDay struct {
	content    digest
	incomplete int64
}

// origin says where a version of a row was read. A greater one is at least as recent.
type origin int64

const (
	fromDay origin = iota
	fromMoved
	fromTable
)

// copiedRow is a row of a file.
type copiedRow struct {
	*sqlv1.Row
	moved bool
}

// merger joins the rows of the table and of the files. It joins all days at once, because an edit of the time field
// moves the rows of a training set to other days.
type merger struct {
	*syncRun
	// byID has records of a row id, an origin, and the row unless its day needs no merge.
	byID extsort.Sorter
	out  *extsort.Sorter
	// keyChecker asks about the keys and texts that only the copy has.
	checker, keyChecker *removalChecker
	missing             MissingRowsError
	buffer              extsort.Record
}

// merge adds the rows of the selected days to out, as a [dayWriter] takes them.
func (r *syncRun) merge(ctx context.Context, out *extsort.Sorter) error {
	m := &merger{syncRun: r, out: out, checker: r.newChecker(false), keyChecker: r.newChecker(true)}
	m.keyChecker.request.ErasedFrom = 0 // a row may expire long after the erasure
	defer m.byID.Close()
	var days, files int64
	if r.moved.file != nil {
		files++
		err := m.addFile(ctx, r.moved.file, fromMoved)
		if err != nil {
			return err
		}
	}
	for _, d := range r.days {
		if d.merged == nil {
			continue
		}
		days++
		if d.file == nil {
			continue
		}
		files++
		r.Progress("reading file", files)
		err := m.addFile(ctx, d.file, fromDay)
		if err != nil {
			return err
		}
	}
	if days == 0 && files == 0 {
		return nil
	}
	err := m.addTable(ctx, files > 0)
	if err == nil {
		err = m.join(ctx)
	}
	if err == nil && m.missing.Rows > 0 {
		return &m.missing
	}
	return err
}

func (m *merger) addFile(ctx context.Context, file *syncedFile, from origin) error {
	f, err := openStored(ctx, m.store, file.object)
	if err != nil {
		return err
	}
	convert := m.layout.converter(file.Columns)
	return f.each(f.columnNames(), func(row *sqlv1.Row) error {
		row = convert(row)
		m.replaceRetracted(row)
		return m.add(m.idOf(row), from, row)
	})
}

func (m *merger) addTable(ctx context.Context, join bool) error {
	return m.spool.each(ctx, func(n int64) { m.Progress("sorting row", n+1) }, func(row *sqlv1.Row) error {
		name, err := m.layout.fileOf(row)
		if err != nil {
			return err
		}
		switch selected := m.days[name].merged != nil; {
		case selected && join:
			return m.add(m.idOf(row), fromTable, row)
		case selected:
			return m.emit(row, false)
		case join:
			return m.add(m.idOf(row), fromTable, &sqlv1.Row{})
		}
		return nil
	})
}

func (m *merger) idOf(row *sqlv1.Row) string { return row.Values[m.layout.id].GetText() }

func (m *merger) add(id string, from origin, row *sqlv1.Row) error {
	data, err := row.MarshalVT()
	if err != nil {
		return err
	}
	m.buffer = append(m.buffer[:0].Text(id).Int(int64(from)), data...)
	return m.byID.Add(m.buffer)
}

func (m *merger) join(ctx context.Context) error {
	var old *copiedRow // the row of a file that has no match yet
	var n int64
	for record, err := range m.byID.All() {
		if n%progressRows == 0 {
			m.Progress("comparing row", n+1)
		}
		n++
		err = cmp.Or(err, ctx.Err())
		if err == nil {
			old, err = m.joinNext(ctx, old, record)
		}
		if err != nil {
			return err
		}
	}
	if old != nil {
		err := m.addUnmatched(ctx, old)
		if err != nil {
			return err
		}
	}
	err := m.checker.flush(ctx)
	if err != nil {
		return err
	}
	return m.keyChecker.flush(ctx)
}

func (m *merger) joinNext(ctx context.Context, old *copiedRow, record extsort.Record) (unmatched *copiedRow, _ error) {
	id, from := record.NextText(), origin(record.NextInt())
	row := &sqlv1.Row{}
	err := row.UnmarshalVT(record)
	if err == nil && old != nil && m.idOf(old.Row) != id {
		err = m.addUnmatched(ctx, old)
		old = nil
	}
	switch {
	case err != nil, len(row.Values) == 0:
		return nil, err
	case from != fromTable:
		return &copiedRow{row, from == fromMoved}, nil
	case old == nil:
		return nil, m.emit(row, false)
	}
	m.layout.restore(row, old.Row)
	return nil, m.addRestored(ctx, &copiedRow{row, old.moved || !m.layout.sameDay(row, old.Row)}, old.Row)
}

// addUnmatched decides whether to keep a row that the table no longer has.
func (m *merger) addUnmatched(ctx context.Context, old *copiedRow) error {
	row := old.Row
	return m.checker.add(ctx, []string{m.idOf(row)}, rowBytes(row), func(removed map[string]bool) error {
		if !removed[m.idOf(row)] && m.manifest.mayHaveExpired(m.idOf(row)) {
			return m.addExpired(ctx, old)
		}
		if removed[m.idOf(row)] || m.Force {
			m.report.RemovedRows++
			return nil
		}
		day, err := m.layout.days.DayOf(row)
		m.missing.Rows++
		m.missing.Day = min(day, cmp.Or(m.missing.Day, day))
		return err
	})
}

func rowBytes(row *sqlv1.Row) int {
	const valueBytes = 80 // the memory of a decoded value
	return row.SizeVT() + valueBytes*len(row.Values)
}

func (m *merger) emit(row *sqlv1.Row, moved bool) error {
	name, err := m.layout.fileOf(row)
	if err != nil {
		return err
	}
	data, err := row.MarshalVT()
	if err != nil {
		return err
	}
	if moved && m.days[name] == nil { // the row has expired before it reached its day
		m.day(name).merged = &mergedDay{}
	}
	day := m.day(name).merged
	if day == nil {
		return fmt.Errorf("rows of %s are in the file of another day in %v; move that file back", name, m.store)
	}
	m.buffer = m.layout.appendStored(m.buffer[:0], row)
	day.content.add(m.buffer)
	if m.layout.isIncomplete(row) {
		day.incomplete++
	}
	at, _ := sqlvalue.Timestamp(row.Values[m.layout.days.Column])
	m.buffer = append(m.buffer[:0].Text(name).Int(at.UnixMicro()).Text(m.idOf(row)), data...)
	err = m.out.Add(m.buffer)
	if err != nil || !moved {
		return err
	}
	m.moved.content.add(data)
	m.buffer = append(m.buffer[:0].Text(movedName).Int(0).Text(m.idOf(row)), data...)
	return m.moved.rows.Add(m.buffer)
}

// A batch of a removalChecker ends at the first of these limits.
const (
	checkedIDBytes  = 1 << 20
	checkedRowBytes = 32 << 20
)

// removalChecker asks the cluster in batches whether rows were erased or retracted.
type removalChecker struct {
	client            sqlv1.SyncServiceClient
	request           *sqlv1.FindRemovedRowsRequest
	callbacks         []func(isRemoved map[string]bool) error
	idBytes, rowBytes int
}

func (r *syncRun) newChecker(onlyErased bool) *removalChecker {
	return &removalChecker{client: r.Client, request: &sqlv1.FindRemovedRowsRequest{Table: r.manifest.Table,
		ErasedFrom: r.manifest.LastErasure, OnlyErased: onlyErased}}
}

// add calls done by the next flush, with the removed ids. size is the memory that done holds.
func (c *removalChecker) add(ctx context.Context, ids []string, size int, done func(map[string]bool) error) error {
	if len(ids) == 0 {
		return done(nil)
	}
	c.request.Rows = append(c.request.Rows, ids...)
	c.callbacks = append(c.callbacks, done)
	for _, id := range ids {
		c.idBytes += len(id)
	}
	c.rowBytes += size
	if c.idBytes < checkedIDBytes && c.rowBytes < checkedRowBytes {
		return nil
	}
	return c.flush(ctx)
}

func (c *removalChecker) flush(ctx context.Context) error {
	if len(c.callbacks) == 0 {
		return nil
	}
	response, err := c.client.FindRemovedRows(ctx, c.request)
	removed := map[string]bool{}
	for _, id := range response.GetRows() {
		removed[id] = true
	}
	for i := 0; err == nil && i < len(c.callbacks); i++ {
		err = c.callbacks[i](removed)
	}
	c.request.Rows, c.callbacks, c.idBytes, c.rowBytes = nil, nil, 0, 0
	return err
}
