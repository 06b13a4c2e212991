package sql

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
	"time"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Declared types. SQLite derives a column's affinity from the words INT, TEXT, BLOB and REAL.
const (
	typeInteger   = "INTEGER"
	typeReal      = "REAL"
	typeText      = "TEXT"
	typeBlob      = "BLOB"
	typeBoolean   = "BOOLEAN INTEGER"
	typeTimestamp = "TIMESTAMP TEXT"
	typeJSON      = "JSON TEXT"
	typeUnsigned  = "UNSIGNED INTEGER"
	// typeHash has no affinity, so values of 2^63 and above are never rounded.
	typeHash = "UNSIGNED BLOB"
)

var declaredTypes = map[string]sqlv1.ColumnType{
	typeInteger:   sqlv1.ColumnType_COLUMN_TYPE_INTEGER,
	typeReal:      sqlv1.ColumnType_COLUMN_TYPE_REAL,
	typeText:      sqlv1.ColumnType_COLUMN_TYPE_TEXT,
	typeBlob:      sqlv1.ColumnType_COLUMN_TYPE_BLOB,
	typeBoolean:   sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN,
	typeTimestamp: sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP,
	typeJSON:      sqlv1.ColumnType_COLUMN_TYPE_JSON,
	typeUnsigned:  sqlv1.ColumnType_COLUMN_TYPE_UNSIGNED,
	typeHash:      sqlv1.ColumnType_COLUMN_TYPE_UNSIGNED,
}

// dimension is a part of a [scan.Request] that conditions on a column can narrow.
type dimension uint8

const (
	byKey dimension = iota + 1
	byTime
	byEventTime
	// byArgument is not narrowed: the table computes its rows for the value that the column is equated with.
	byArgument

	// The tables of an app's events also take ranges of the time that a turn has read and of the time field,
	byRoutedTime
	byTimeField
	// and values of the owner, of the id of the event's case, and of the fields of its id or its owner's key.
	byOwner
	byCase
	byField
	// Columnar copies filter by the value of any other field.
	byValue
)

func (d dimension) isTime() bool {
	return d == byTime || d == byEventTime || d == byRoutedTime || d == byTimeField
}

// isLookup reports whether only equalities can narrow a read.
func (d dimension) isLookup() bool { return d >= byOwner }

// findsKey reports whether an equality may narrow a read to one grain.
func (d dimension) findsKey() bool { return d == byKey || d.isLookup() && d != byValue }

// getter reads a column. It may build the value in buffer.
type getter func(r *scan.Row, buffer *[]byte) (value, error)

type column struct {
	name, declared string
	hidden         bool
	// choices has the values of an enum.
	choices []string
	// label is set if the value depends on the labels of a decision.
	label bool
	// definition is the id of an event's field, feature or derived value.
	definition uint32
	// get is nil for a computed column, whose value is at slot among those of its batch.
	get       getter
	slot      int
	dimension dimension
	rank      int // see resolveNames

	// What a scan must return for get.
	fields           []int32
	payload, details bool
}

func (c column) numeric() bool {
	switch c.declared {
	case typeInteger, typeReal, typeBoolean, typeUnsigned:
		return true
	}
	return false
}

func (c column) textual() bool {
	return c.declared == typeText || c.declared == typeTimestamp || c.declared == typeJSON
}

// hide keeps a column out of SELECT *, under a name that fields are unlikely to have.
func (c column) hide() column {
	c.name, c.hidden = "_"+c.name, true
	return c
}

func (c column) by(d dimension) column {
	c.dimension = d
	return c
}

// from names the fields of the payload that a column reads.
func (c column) from(fields ...int32) column {
	c.fields = fields
	return c
}

func metadata(name, declared string, get func(*scan.Row, *[]byte) value) column {
	return column{name: name, declared: declared, get: func(r *scan.Row, b *[]byte) (value, error) {
		return get(r, b), nil
	}}
}

func detail(name string, get func(*scan.Row) []byte) column {
	c := metadata(name, typeText, func(r *scan.Row, _ *[]byte) value { return optionalText(get(r)) })
	c.details = true
	return c
}

func textIn(buffer *[]byte, s string) value {
	*buffer = append((*buffer)[:0], s...)
	return text(*buffer)
}

func unsigned(buffer *[]byte, n uint64) value {
	if n <= math.MaxInt64 {
		return integer(int64(n))
	}
	*buffer = strconv.AppendUint((*buffer)[:0], n, 10)
	return text(*buffer)
}

// appendTime writes a time so that texts sort as the times do, and whole seconds equal SQLite's datetime().
func appendTime(b []byte, t time.Time) []byte {
	start := len(b)
	b = t.UTC().AppendFormat(b, time.RFC3339Nano) // much faster than other layouts
	b[start+bytes.IndexByte(b[start:], 'T')] = ' '
	return b[:len(b)-len("Z")]
}

func timestamp(buffer *[]byte, t time.Time) value {
	*buffer = appendTime((*buffer)[:0], t)
	return text(*buffer)
}

var outcomes = map[scan.Outcome]string{
	scan.Applied: "applied", scan.Rejected: "rejected", scan.DeadLettered: "dead_lettered",
}

var (
	keyColumn  = metadata("key", typeText, func(r *scan.Row, _ *[]byte) value { return text(r.Key) }).by(byKey)
	seqColumn  = metadata("seq", typeInteger, func(r *scan.Row, _ *[]byte) value { return integer(int64(r.Seq)) })
	timeColumn = metadata("time", typeTimestamp, func(r *scan.Row, b *[]byte) value {
		return timestamp(b, time.UnixMicro(r.Time))
	}).by(byTime)
	eventTimeColumn = metadata("event_time", typeTimestamp, func(r *scan.Row, b *[]byte) value {
		return timestamp(b, time.Unix(0, r.EventTime))
	}).by(byEventTime)
	positionColumn = metadata("position", typeText, func(r *scan.Row, b *[]byte) value {
		return textIn(b, answer.Position(r.Position))
	}).hide()
	outcomeColumn = metadata("outcome", typeText, func(r *scan.Row, b *[]byte) value {
		return textIn(b, outcomes[r.Outcome])
	})
	deferredColumn = metadata("deferred", typeBoolean, func(r *scan.Row, _ *[]byte) value {
		return boolean(r.Deferred)
	})
	tombstoneColumn = metadata("tombstone", typeBoolean, func(r *scan.Row, _ *[]byte) value {
		return boolean(r.Tombstone)
	})

	idColumn     = detail("id", func(r *scan.Row) []byte { return r.ID })
	sourceColumn = detail("source", func(r *scan.Row) []byte { return r.Source })
	senderColumn = detail("sender", func(r *scan.Row) []byte { return r.Grain })
	grainColumn  = detail("grain", func(r *scan.Row) []byte { return r.Grain })
	reasonColumn = detail("reason", func(r *scan.Row) []byte { return r.Reason })

	headersColumn = column{name: "headers", declared: typeJSON, details: true, get: headers}
	bytesColumn   = column{name: "bytes", declared: typeBlob, payload: true, get: payload}.hide()
)

func payload(r *scan.Row, _ *[]byte) (value, error) { return blob(r.Data), nil }

func headers(r *scan.Row, _ *[]byte) (value, error) {
	all := map[string]string{}
	for _, h := range r.Headers {
		all[string(h.Name)] = string(h.Value)
	}
	encoded, err := json.Marshal(all)
	return text(encoded), err
}

func stateTable(k *grains.Definition) *Table {
	t := &Table{
		Description: "State of each " + k.Name + " grain", Type: sqlv1.TableType_TABLE_TYPE_STATE,
		Scan:    scan.Request{Source: scan.States, Name: k.Name},
		columns: []column{keyColumn, seqColumn.hide(), timeColumn.hide()},
		streams: k.Streams(),
	}
	t.addFields(k.NewState().ProtoReflect().Type())
	return t
}

func (c *Catalog) eventTable(k *grains.Definition, e *grains.EventType) *Table {
	t := &Table{
		Description: "Applied " + e.Name + " events of " + k.Name, Type: sqlv1.TableType_TABLE_TYPE_EVENT,
		Scan: scan.Request{Source: scan.Events, Name: k.Name, Types: e.Names()},
		columns: []column{keyColumn, seqColumn, timeColumn, eventTimeColumn,
			idColumn.hide(), sourceColumn.hide(), senderColumn.hide(), headersColumn.hide(), positionColumn},
	}
	t.addFields(e.New().ProtoReflect().Type())
	if name := e.ValueType(); name != "" {
		t.columns = append(t.columns, c.valueColumn(name).hide())
	}
	return t
}

// valueColumn is NULL for a turn of a version that journaled no value.
func (c *Catalog) valueColumn(typeName string) column {
	return column{name: "value", declared: typeJSON, details: true, get: func(r *scan.Row, b *[]byte) (value, error) {
		if r.Value == nil {
			return value{}, nil
		}
		return c.asJSON(typeName, r.Value, b), nil
	}}
}

func (c *Catalog) journalTable(k *grains.Definition) *Table {
	return &Table{
		Description: "All events of " + k.Name + ", with their outcomes", Type: sqlv1.TableType_TABLE_TYPE_EVENT,
		Scan: scan.Request{Source: scan.Events, Name: k.Name},
		columns: []column{keyColumn, seqColumn, timeColumn, eventTimeColumn, c.typeColumn(), c.dataColumn(typeJSON),
			outcomeColumn, reasonColumn, idColumn, sourceColumn, senderColumn, headersColumn.hide(), positionColumn,
			bytesColumn},
	}
}

func (c *Catalog) replyTable(k *grains.Definition) *Table {
	return &Table{
		Description: "Replies to the events of " + k.Name, Type: sqlv1.TableType_TABLE_TYPE_EVENT,
		Scan: scan.Request{Source: scan.Replies, Name: k.Name},
		columns: []column{keyColumn, seqColumn, timeColumn, c.typeColumn(), c.dataColumn(typeJSON), deferredColumn,
			positionColumn, bytesColumn},
	}
}

func (c *Catalog) streamTable(name string) *Table {
	return &Table{
		Description: "Messages of the stream " + name, Type: sqlv1.TableType_TABLE_TYPE_STREAM,
		Scan: scan.Request{Source: scan.Messages, Name: name},
		columns: []column{keyColumn, seqColumn, timeColumn, eventTimeColumn, c.typeColumn(), c.dataColumn(typeJSON),
			grainColumn, idColumn, tombstoneColumn.hide(), positionColumn, bytesColumn},
	}
}

func (c *Catalog) topicTable(t Topic) *Table {
	return &Table{
		Description: "Messages of the topic " + t.Name, Type: sqlv1.TableType_TABLE_TYPE_TOPIC,
		Scan: scan.Request{Source: scan.Messages, Name: t.Name, Topic: t.Prefix},
		columns: []column{keyColumn, timeColumn, eventTimeColumn, c.dataColumn(typeText), headersColumn,
			tombstoneColumn, idColumn, seqColumn.hide(), c.typeColumn().hide(), positionColumn, bytesColumn},
	}
}

// typeColumn has the current name of a renamed message.
func (c *Catalog) typeColumn() column {
	return metadata("type", typeText, func(r *scan.Row, b *[]byte) value {
		if t := c.types.find(r.Type); t != nil {
			return textIn(b, string(t.Descriptor().FullName()))
		}
		return optionalText([]byte(r.Type))
	})
}

// dataColumn is NULL for a payload that this binary cannot decode, which a dead letter may have.
func (c *Catalog) dataColumn(declared string) column {
	return column{name: "data", declared: declared, payload: true, get: func(r *scan.Row, b *[]byte) (value, error) {
		if r.Type == "" && !r.Tombstone {
			return text(r.Data), nil
		}
		return c.asJSON(r.Type, r.Data, b), nil
	}}
}

func (c *Catalog) asJSON(typeName string, data []byte, buffer *[]byte) value {
	if t := c.types.find(typeName); t != nil {
		if m, err := decode(t, data); err == nil {
			*buffer = appendMessage((*buffer)[:0], m)
			return text(*buffer)
		}
	}
	return value{}
}
