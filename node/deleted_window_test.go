package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/query/view"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// writeAt writes a note whose event time is a number of minutes after a fixed moment.
func (c *retaining) writeAt(key, text string, minute int64) {
	c.t.Helper()
	payload, err := proto.Marshal(&probev1.Passed{Token: text})
	c.must(err)
	event := &granaryv1.Event{Id: text, Grain: "note/" + key, Type: "Passed",
		Time: timestamppb.New(time.Unix(1e9/60*60+60*minute, 0)), Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}
	c.Retry(codes.OK, func() error {
		_, err := granaryv1.NewEventServiceClient(c.Conn).Ask(c.t.Context(), &granaryv1.AskRequest{Event: event})
		return err
	})
}

// notesByMinute selects the texts of a table in windows that only a later note closes.
func notesByMinute(table string) *sqlv1.ContinuousQuery {
	return &sqlv1.ContinuousQuery{Sql: "SELECT data ->> 'token' AS token FROM " + table + " ORDER BY 1",
		Window: durationpb.New(time.Minute), Settle: durationpb.New(0), Idle: durationpb.New(time.Hour)}
}

func TestDeletedGrainsLeaveOpenWindows(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDeleting(t, 1)
		views := sqlv1.NewViewServiceClient(c.Conn)
		sources := map[string]string{"messages": "notes", "events": "note_events"}
		for name, table := range sources {
			_, err := views.CreateView(t.Context(), &sqlv1.CreateViewRequest{View: name, Start: &pb.Start{Beginning: true},
				Query: notesByMinute(table)})
			c.must(err)
		}
		await := func(done func(*sqlv1.Progress) bool) {
			for name := range sources {
				c.await("view "+name+" has advanced", func(*Node) bool {
					res, err := views.GetView(t.Context(), &sqlv1.GetViewRequest{View: name})
					return err == nil && done(res.View.Progress)
				})
			}
		}
		for _, key := range []string{"kept", "command", "turn"} {
			c.writeAt(key, key, 0)
		}
		await(func(p *sqlv1.Progress) bool { return p.GetPending() == 3 })
		c.delete("command")
		c.writeAt("command", "reborn", 0)
		c.writeAt("turn", "delete farewell", 0)
		c.writeAt("turn", "again", 0)
		c.delete("turn")
		c.writeAt("kept", "closes the window", 1)
		await(func(p *sqlv1.Progress) bool { return p.GetRows() > 0 && p.GetPending() == 1 })
		for name, want := range map[string]string{"messages": "[delete farewell kept reborn]", "events": "[kept reborn]"} {
			var got []string
			c.await("the rows are published", func(*Node) bool {
				got = c.SelectTexts("SELECT CAST(data AS TEXT) ->> 'token' FROM " + name + " ORDER BY 1")
				return len(got) > 0
			})
			c.Expect(fmt.Sprint(got), want)
		}
	})
}

// firstWindow returns the first result of [notesByMinute]. Once the query has read n rows, it waits for steps[n].
func (c *retaining) firstWindow(table string, steps map[uint64]func()) (texts []string, progress *sqlv1.Progress) {
	c.t.Helper()
	n := c.procs[0].node
	service := &view.Service{
		Broker:        broker.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{}),
		CallerCatalog: func(context.Context, string) (*sql.Catalog, error) { return sql.NewCatalog(n.opts.Catalog), nil },
		Limits:        sql.Limits{Timeout: time.Minute, Memory: 64 << 20},
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	defer cancel()
	closed := errors.New("the first window has closed")
	request := &sqlv1.FollowRequest{Query: notesByMinute(table), Start: &pb.Start{Beginning: true}}
	err := service.Follow(ctx, request, func(*sql.Table) error { return nil }, func(res *sqlv1.FollowResponse) error {
		progress = res.Progress
		for _, row := range res.Rows {
			texts = append(texts, row.Values[0].GetText())
		}
		if len(texts) > 0 {
			return closed
		}
		if step := steps[progress.GetMessages()]; step != nil {
			delete(steps, progress.GetMessages())
			step()
		}
		return nil
	})
	if !errors.Is(err, closed) {
		c.t.Fatal(err)
	}
	return texts, progress
}

// A query may reach a deletion only after its tombstone has left the log, or has been erased.
func TestLaggingQueryDropsDeletedGrains(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, table string
		lag         func(*retaining)
		missed      uint64
	}{
		{"sealed messages", "notes", (*retaining).awaitTruncated, 0},
		{"sealed events", "note_events", (*retaining).awaitTruncated, 0},
		{"erased messages", "notes", (*retaining).compact, 1},
		{"erased events", "note_events", (*retaining).compact, 1},
	} {
		simtime.Run(t, test.name, func(t *testing.T) {
			c := newDeleting(t, 1)
			c.writeAt("a", "kept", 0)
			c.writeAt("b", "deleted", 0)
			c.awaitTruncated() // so that the tombstone's block has no message
			texts, progress := c.firstWindow(test.table, map[uint64]func(){2: func() {
				c.delete("b")
				test.lag(c)
				c.writeAt("b", "reborn", 0)
				c.writeAt("a", "closes the window", 1)
			}})
			c.Expect(fmt.Sprint(texts), "[kept reborn]")
			if progress.Messages != 4 || progress.Pending != 1 || progress.Missed != test.missed {
				t.Errorf("got %v, want 4 messages, 1 pending and %d missed", progress, test.missed)
			}
		})
	}
}

// Reading the open windows again would count the deleted row as missed.
func TestErasureOfKnownDeletionsKeepsOpenWindows(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDeleting(t, 1)
		c.writeAt("early", "erased before the query", 0)
		c.delete("early")
		c.compact()
		c.writeAt("a", "kept", 0)
		c.writeAt("b", "deleted", 0)
		texts, progress := c.firstWindow("notes", map[uint64]func(){
			2: func() {
				c.delete("b")
				c.writeAt("b", "reborn", 0)
			},
			3: func() {
				c.compact()
				c.writeAt("a", "closes the window", 1)
			},
		})
		c.Expect(fmt.Sprint(texts, progress.Missed, progress.Gaps), "[kept reborn] 0 0")
	})
}
