package view

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/sqlvalue"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

const (
	// maxResultBytes keeps a window's rows within the limit on a grain's state. Each counts rowBytes extra, or
	// envelopeBytes on a latest-per-key topic, where it has its own envelope.
	maxResultBytes = 48 << 20
	rowBytes       = 64
	envelopeBytes  = 160

	// Progress without rows is committed at most once per commitInterval. Without messages it also takes idleEntries,
	// or a view would keep recording that it has read its own commits.
	commitInterval = time.Second
	idleEntries    = 1024
)

// publisher is the sink of a view.
type publisher struct {
	broker     *broker.Broker
	definition *viewv1.Definition
	state      *viewv1.State
	committed  time.Time
	// observe is told each checkpoint, and whether it is at the end of the source.
	observe func(c *viewv1.Checkpoint, caughtUp bool)

	columns []*sqlv1.Column
	names   []string
	key     int // index of the key column, or -1

	out broker.ViewOutput
	// size and copied count the bytes of the rows and of the skipped messages.
	size, copied int
	window       *window
	headers      map[string]string // of that window
}

func newPublisher(b *broker.Broker, d *viewv1.Definition, s *viewv1.State, columns []*sqlv1.Column) *publisher {
	names := sqlvalue.UniqueNames(columns)
	return &publisher{broker: b, definition: d, state: s, columns: columns, names: names,
		key: slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, "key") })}
}

func (p *publisher) row(w *window, row *sqlv1.Row) (int, error) {
	data, err := p.encode(row.Values)
	if err != nil {
		return 0, err
	}
	if w != p.window && w.end != 0 {
		p.window, p.headers = w, map[string]string{published.EventTimeHeader: w.startText()}
	}
	m := &pb.TopicMessage{Data: data, Headers: p.headers}
	if p.key >= 0 {
		switch key := sqlvalue.Typed(p.columns[p.key], row.Values[p.key]).(type) {
		case nil:
		case []byte:
			m.Key = fmt.Sprintf("%x", key)
		default:
			m.Key = fmt.Sprint(key)
		}
	}
	if err := broker.CheckResult(p.definition.Output, m); err != nil {
		return 0, err
	}
	size := len(m.Data) + len(m.Key) + rowBytes
	if p.definition.Output.GetRetention() == pb.Retention_RETENTION_LATEST_PER_KEY {
		size += envelopeBytes - rowBytes
	}
	if p.size+size > maxResultBytes {
		return 0, &answer.Refusal{Code: codes.ResourceExhausted, Reason: WindowTooLarge,
			Message: fmt.Sprintf("the result exceeds %d MiB; select less, or shorten the window", maxResultBytes>>20)}
	}
	p.out.Rows, p.size, p.out.Hops = append(p.out.Rows, m), p.size+size, max(p.out.Hops, w.hops)
	return size, nil
}

func (p *publisher) discard(rows, size int) {
	p.out.Rows, p.size = p.out.Rows[:len(p.out.Rows)-rows], p.size-size
}

func (p *publisher) trial() sink { return newPublisher(nil, p.definition, nil, p.columns) }

// encode returns a JSON object with the members in the order of the columns.
func (p *publisher) encode(values []*sqlv1.Value) ([]byte, error) {
	out := bytes.NewBufferString("{")
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	for i, v := range values {
		for j, part := range [...]any{p.names[i], sqlvalue.JSON(p.columns[i], v)} {
			if err := encoder.Encode(part); err != nil {
				return nil, err
			}
			out.Bytes()[out.Len()-1] = ":,"[j] // replaces the encoder's newline
		}
	}
	out.Bytes()[out.Len()-1] = '}'
	return out.Bytes(), nil
}

func (p *publisher) flush(ctx context.Context, c *viewv1.Checkpoint, caughtUp bool) error {
	recovered := caughtUp && p.state.Error != "" || c.Skip != p.state.Checkpoint.GetSkip()
	if len(p.out.Rows)+len(p.out.Skipped) > 0 || recovered || time.Since(p.committed) >= commitInterval && p.advanced(c) {
		if err := p.broker.CommitView(ctx, p.definition, p.state, c, p.out); err != nil {
			return err
		}
		p.out, p.size, p.copied, p.committed = broker.ViewOutput{}, 0, 0, time.Now()
	}
	p.observe(c, caughtUp)
	return nil
}

func (p *publisher) advanced(c *viewv1.Checkpoint) bool {
	last := p.state.Checkpoint
	if !proto.Equal(c.Progress, last.GetProgress()) || len(c.Cursors) != len(last.Cursors) {
		return true
	}
	for i, cursor := range c.Cursors {
		if cursor.Index >= last.Cursors[i].Index+idleEntries {
			return true
		}
	}
	return false
}
