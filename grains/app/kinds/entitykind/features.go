package entitykind

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/memo"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// noTime stands for the time of an event that has none.
const noTime = -1

// lastValuesFor is how close in event time an earlier decision must be to lend its values to a degraded one.
const lastValuesFor = time.Minute

// tokenOf identifies an event before it is journaled. A retry has the same token, and so has an equal event without id
// and nonce.
func tokenOf(owner string, stored *pb.Event, id string) uint64 {
	var h xxhash.Digest
	h.Reset()
	for _, part := range [...]string{owner, "\x00", stored.Type, "\x00", cmp.Or(id, stored.Json)} {
		_, _ = h.WriteString(part)
	}
	if line := stored.Line; line != nil { // equal elements are different events
		_, _ = h.Write(fmt.Append(nil, "\x00", line.Seq, line.Position))
	}
	return max(1, h.Sum64()^stored.Attempt.GetNonce())
}

// stampOf identifies the features that a version reads for a type of event.
func stampOf(p *plan.App, event string) uint64 {
	return uint64(p.Active.Applied) ^ xxhash.Sum64String(event)
}

// featureRequest asks for a target's features. An entity with stale holds nothing.
func featureRequest(p *plan.App, stored *pb.Event, t *plan.Target, row plan.Row, token uint64, now int64,
	last grains.LastCopy,
) []byte {
	event := p.Active.Event(stored.Type)
	req := &pb.EvaluateRequest{At: event.Time(row, cmp.Or(stored.Time, noTime)), Started: now, Token: token,
		Stamp: stampOf(p, stored.Type)}
	if t.StaleMicros == 0 {
		update := newUpdate()
		defer updates.Put(update)
		fallback := cmp.Or(stored.Time, now)
		row = event.WithTime(row, fallback)
		held := aggregate.Builder{Update: update}
		lists := func() *plan.Lists { return listkind.LastLists(last, p.DecisionLists, now) }
		fact, at := event.HeldFact(row, lists), event.Time(row, fallback)
		t.Sample(&held, row, fact, at, 0)
		if t.Contested != nil {
			addRange(req, t, row, fact, at)
		}
		if p.Pending != nil {
			holdPending(&held, p, stored, t.GrainKey(row), fallback, lists)
		}
		req.Samples, req.Requeue = update.Samples, stored.Attempt.GetRequeue()
	}
	queries := t.EncodedQueriesFor(stored.History)
	data := make([]byte, len(queries)+req.SizeVT())
	copy(data, queries)
	_, _ = req.MarshalToSizedBufferVT(data[len(queries):]) // it cannot fail
	return data
}

// sharedQueries decodes the queries of a request. It has nil for corrupt ones.
var sharedQueries = memo.New(func(data string) []*pb.Query {
	req := &pb.EvaluateRequest{}
	err := req.UnmarshalVT([]byte(data))
	if err != nil {
		return nil
	}
	return slices.Clip(req.Queries)
})

// decodeRequest is UnmarshalVTUnsafe, except that requests share the queries that they start with.
func decodeRequest(req *pb.EvaluateRequest, data []byte) error {
	const queryTag = 1<<3 | byte(protowire.BytesType)
	rest := data
	for len(rest) > 0 && rest[0] == queryTag {
		_, n := protowire.ConsumeBytes(rest[1:])
		if n < 0 {
			break
		}
		rest = rest[1+n:]
	}
	req.Queries = sharedQueries.Get(data[:len(data)-len(rest)])
	if req.Queries == nil {
		rest = data
	}
	return req.UnmarshalVTUnsafe(rest)
}

// serveFeatures evaluates an entity's features for a decision of another owner.
func serveFeatures(c *grains.Served, s *pb.Entity, request []byte) ([]byte, error) {
	req := &pb.EvaluateRequest{}
	err := decodeRequest(req, request)
	if err != nil {
		return nil, err
	}
	holds := holdsOf(c, s)
	if req.Requeue {
		holds.list = slices.DeleteFunc(holds.list, func(held hold) bool { return held.token == req.Token })
	}
	held, latest, repeated := holds.before(req.Token)
	if repeated {
		s = holds.repeat(len(held), s, c.Now)
	}
	at, values := req.At, make([]byte, 0, 512)
	if req.At == noTime { // the present is after all that the entity knows, whatever the nodes' clocks say
		at = max(req.Started, latest, c.Time.UnixMicro())
	}
	values = appendFeatures(values, s, held, req.Queries, at)
	values = appendTokens(values, holds.list[:len(held)])
	res := &pb.EvaluateResponse{At: at, Stamp: req.Stamp, Values: values, Bypassed: holds.isBypassed(c.Now.UnixMicro())}
	if slices.ContainsFunc(req.Queries, func(q *pb.Query) bool { return q.Ahead > 0 }) { // for [router.takeReplayed]
		res.Seq = c.Seq
	}
	res.Certain, res.Possible = featureRange(s, holds.list[:len(held)], req.Queries, at)
	if !repeated {
		holds.add(s, req, c.Now)
	}
	return res.MarshalVT()
}

// appendFeatures encodes the features of a stored entity with its held samples.
func appendFeatures(values []byte, s *pb.Entity, held [][]byte, queries []*pb.Query, at int64) []byte {
	aggregate.Read(s, held, func(view *pb.Entity) { values = eval.AppendFeatures(values, view, queries, at, eval.Live) })
	return values
}

// columns are the features of one target.
type columns eval.Row

func (c columns) fromCopy(other grains.Copy[*pb.Entity], held [][]byte, queries []*pb.Query, at int64) {
	aggregate.Read(other.State, held, func(view *pb.Entity) {
		for i, q := range queries {
			if other.Degraded && max(q.Series, q.SinceSeries) > view.Layout.GetLastSeries() {
				c.Precisions[i] = aggregate.Incomplete
			} else {
				c.Values[i], c.Precisions[i] = eval.Feature(view, q, at)
			}
		}
	})
}

func (c columns) fromResponse(fetched grains.Fetched, stamp, token uint64, at int64) (bypassed bool) {
	res := &pb.EvaluateResponse{}
	err := res.UnmarshalVTUnsafe(fetched.Response)
	distant := max(at-res.At, res.At-at) > lastValuesFor.Microseconds()
	if err != nil || res.Stamp != stamp || fetched.Degraded && distant {
		res.Values = nil
	}
	counted := eval.Row(c).Decode(res.Values)
	if listsToken(counted, tokenBytes, token) { // the values are borrowed, and count an earlier attempt of this event
		eval.Row(c).Decode(nil)
	}
	return res.Bypassed
}

func (c columns) markIncomplete() {
	for i, precision := range c.Precisions {
		c.Precisions[i] = max(precision, aggregate.Incomplete)
	}
}
