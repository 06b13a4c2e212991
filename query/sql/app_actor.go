package sql

import (
	"context"
	"fmt"
	"iter"
	"math"
	"strconv"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/excerpt"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// The values of an actor are the list of its mistyped members, its whole state and its declared members. Their columns
// have that order too, because SQLite reports the use of only the first 63 columns singly.
const (
	mistypedSlot = iota
	stateSlot
	firstMemberSlot
)

// typeAny has no affinity, so each value keeps its own type.
const typeAny = ""

func (a App) actorTable(declared *appplan.Actor) *Table {
	columns := []column{
		column{name: "mistyped", declared: typeJSON, slot: mistypedSlot}.hide(),
		column{name: "state", declared: typeJSON, slot: stateSlot}.hide(),
		seqColumn.hide(), timeColumn.hide(), keyColumn,
	}
	for i, member := range declared.State {
		columns = append(columns,
			column{name: member.Name, declared: typeOfJSON(member.Json), slot: firstMemberSlot + i, rank: fileRank})
	}
	return &Table{
		Description: fmt.Sprintf("State of each %s of the app %s", declared.Name, a.name()),
		Type:        sqlv1.TableType_TABLE_TYPE_STATE, Scan: scan.Request{Source: scan.States, Name: app.ActorKind},
		columns: resolveNames(columns),
		source: func(ctx context.Context, r *read) iter.Seq2[batch, error] {
			return newActorReader(r, actorkind.Prefix(a.name(), declared.Name), declared).batches(ctx)
		},
	}
}

// typeOfJSON returns the type of a value in the form of [document.JSON].
func typeOfJSON(text string) string {
	switch text[0] {
	case 'n':
		return typeAny
	case 't', 'f':
		return typeBoolean
	case '"':
		return typeText
	case '{', '[':
		return typeJSON
	}
	if document.IsFloat(text) {
		return typeReal
	}
	return typeInteger
}

// actorReader converts the states that one read scans.
type actorReader struct {
	*read
	prefix   string
	declared *appplan.Actor
	// members are the columns to compute. With listsMistyped, they are all.
	members                   []column
	listsMistyped, needsState bool
}

func newActorReader(r *read, prefix string, declared *appplan.Actor) *actorReader {
	reader := &actorReader{read: r, prefix: prefix, declared: declared, listsMistyped: r.uses(mistypedSlot),
		needsState: r.uses(stateSlot)}
	for _, c := range r.table.columns {
		if c.slot >= firstMemberSlot && (reader.listsMistyped || r.uses(c.slot)) {
			reader.members = append(reader.members, c)
		}
	}
	return reader
}

func (r *actorReader) batches(ctx context.Context) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		for rows, err := range r.scan(ctx, r.under(r.prefix)) {
			var b batch
			for i := 0; err == nil && i < len(rows); i++ {
				err = r.add(&b, rows[i])
			}
			if !yield(b, err) {
				return
			}
		}
	}
}

// add skips an actor without a state.
func (r *actorReader) add(b *batch, row scan.Row) error {
	stored := &actorv1.Actor{}
	err := stored.UnmarshalVT(row.Data)
	if err != nil || stored.State == nil {
		return err
	}
	row.Key = row.Key[len(r.prefix):]
	b.rows = append(b.rows, row)
	b.values = append(b.values, r.values(row.Key, document.WithDefaults(stored.State, r.declared.Defaults)))
	return nil
}

func (r *actorReader) values(key []byte, state *actorv1.Node) []any {
	values := make([]any, firstMemberSlot+len(r.declared.State))
	if r.needsState {
		values[stateSlot] = document.JSON(state)
	}
	var mistyped []any
	for _, c := range r.members {
		i, _ := document.Find(state, r.declared.State[c.slot-firstMemberSlot].Name)
		value, fits := memberAs(c.declared, state.Children[i])
		switch {
		case fits:
			values[c.slot] = value
		case r.listsMistyped:
			mistyped = append(mistyped, c.name)
		default:
			values[c.slot] = r.refuse(key, c, state.Children[i])
		}
	}
	if mistyped != nil {
		values[mistypedSlot] = mistyped
	}
	return values
}

func (r *actorReader) refuse(key []byte, c column, member *actorv1.Node) error {
	return &answer.Refusal{Code: codes.OutOfRange, Reason: MistypedMember, Message: fmt.Sprintf(
		"%s.%s of key %q is %s, which does not fit the column's type; add WHERE _mistyped IS NULL to omit such rows, "+
			"or read the value from _state", r.table.Name, c.name, excerpt.Of(string(key)), excerpt.Of(document.JSON(member)))}
}

// memberAs converts a member for a column, and reports whether that keeps its value.
func memberAs(declared string, member *actorv1.Node) (_ any, fits bool) {
	own := typeOfJSON(member.Json)
	switch {
	case own == typeAny:
		return nil, true
	case declared == typeJSON, declared == typeAny && own == typeJSON:
		return document.JSON(member), true
	case own == typeInteger, own == typeReal:
		return numberAs(declared, member.Json)
	case declared != typeAny && declared != own:
		return nil, false
	}
	return gjson.Parse(member.Json).Value(), true
}

func numberAs(declared, number string) (_ any, fits bool) {
	const exactInDouble = 1 << 53
	if document.IsFloat(number) {
		f, _ := strconv.ParseFloat(number, 64) // a document is valid
		if declared == typeInteger {
			return int64(f), f == math.Trunc(f) && math.Abs(f) <= exactInDouble
		}
		return f, declared == typeReal || declared == typeAny
	}
	n, err := strconv.ParseInt(number, 10, 64)
	if declared == typeReal {
		return float64(n), -exactInDouble <= n && n <= exactInDouble
	}
	return n, err == nil && (declared == typeInteger || declared == typeAny)
}
