package gateway

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/entry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// maxReason is how much of the reason of a dead letter a list shows, in bytes. All of it is in the dead letter itself.
const maxReason = 512

// letterNamed checks the name of a dead letter and finds its shard. The kind need not be one that this cluster runs:
// events for kinds that are not there are dead letters too.
func (g *Gateway) letterNamed(grain string, seq uint64) (ref grains.Ref, shard uint64, err error) {
	if ref, shard, err = g.anyGrain(grain); err == nil && seq == 0 {
		return ref, 0, answer.Invalid(answer.InvalidSeq, "seq", "is required; a grain's records start at seq 1")
	}
	return ref, shard, err
}

// anyGrain finds the shard of a grain whose kind may be unknown, but not hidden.
func (g *Gateway) anyGrain(grain string) (ref grains.Ref, shard uint64, err error) {
	if ref, err = grains.ParseRef(grain); err != nil {
		return ref, 0, answer.Invalid(answer.InvalidGrain, "grain", "%v", err)
	}
	if hiddenKind(ref.Kind) {
		_, unknown := g.intake.Kind("grain", ref.Kind)
		return ref, 0, unknown
	}
	return ref, g.router.Table().Shard("", ref.Kind, ref.Key), nil
}

// getDeadLetter is DeadLetterService.Get.
func (g *Gateway) getDeadLetter(ctx context.Context, req *granaryv1.DeadLetterServiceGetRequest) (*granaryv1.DeadLetterServiceGetResponse, error) {
	ref, shard, err := g.letterNamed(req.GetGrain(), req.GetSeq())
	if err != nil {
		return nil, err
	}
	l := &actors.DeadLetter{Kind: ref.Kind, Key: ref.Key, Seq: req.GetSeq()}
	if err := g.shards.Fetch(ctx, shard, &actors.Read{DeadLetter: l}); err != nil {
		return nil, err
	}
	h, format := &actors.History{Lineage: l.Lineage}, granaryv1.StateFormat_STATE_FORMAT_PROTOBUF
	if kind, ok := g.opts.Catalog.Kind(ref.Kind); ok {
		h.Kind, format = kind, granaryv1.StateFormat_STATE_FORMAT_UNSPECIFIED
	}
	out := &granaryv1.DeadLetterServiceGetResponse{
		Grain: req.GetGrain(), Record: g.historyRecord(h, &l.Record, format), Open: l.Open, Settled: l.Settled, RetriedAs: l.RetriedAs,
	}
	if out.SizeVT() > maxPageBytes {
		out.Record.Payload = nil // it is there as protobuf, which takes less
	}
	return out, nil
}

// retry is DeadLetterService.Retry.
func (g *Gateway) retry(ctx context.Context, req *granaryv1.RetryRequest) (*granaryv1.RetryResponse, error) {
	in, err := g.settle(ctx, req.GetGrain(), req.GetSeq(), true)
	if err != nil {
		return nil, err
	}
	return &granaryv1.RetryResponse{Result: answer.Result(&in.Result, false)}, nil
}

// drop is DeadLetterService.Drop.
func (g *Gateway) drop(ctx context.Context, req *granaryv1.DropRequest) (*granaryv1.DropResponse, error) {
	if _, err := g.settle(ctx, req.GetGrain(), req.GetSeq(), false); err != nil {
		return nil, err
	}
	return &granaryv1.DropResponse{}, nil
}

// settle asks the shard of a dead letter to settle it, and waits.
func (g *Gateway) settle(ctx context.Context, grain string, seq uint64, retry bool) (*actors.Settle, error) {
	ref, shard, err := g.letterNamed(grain, seq)
	if err != nil {
		return nil, err
	}
	in := &actors.Settle{Kind: ref.Kind, Key: ref.Key, Seq: seq, Retry: retry}
	return in, g.awaitSettle(ctx, shard, in)
}

// awaitSettle hands a request to its shard and waits until it is committed or refused.
func (g *Gateway) awaitSettle(ctx context.Context, shard uint64, in *actors.Settle) error {
	if !g.gate.enter() {
		return answer.Stopping()
	}
	defer g.gate.leave()
	return g.shards.Write(ctx, shard, in)
}

// listDeadLetters is DeadLetterService.List: the shards are asked for keys, and those that have some of the page for what
// these say.
func (g *Gateway) listDeadLetters(ctx context.Context, req *granaryv1.DeadLetterServiceListRequest) (*granaryv1.DeadLetterServiceListResponse, error) {
	if req.GetKind() != "" {
		if _, err := grains.ParseRef(req.GetKind() + "/key"); err != nil {
			_, r := g.intake.Kind("kind", req.GetKind())
			return nil, r
		}
	}
	if p := req.GetPrefix(); !intake.Plain(p, grains.MaxKeyBytes) {
		return nil, answer.Invalid(answer.InvalidPrefix, "prefix",
			"must be at most %d bytes of UTF-8 without control characters", grains.MaxKeyBytes)
	} else if p != "" && req.GetKind() == "" {
		return nil, answer.Invalid(answer.InvalidPrefix, "prefix", "requires a kind")
	}
	want := actors.DeadLetters{Kind: req.GetKind(), Prefix: req.GetPrefix()}
	page, err := openPage(req, deadLetterToken, want.Kind+"\x00"+want.Prefix, letterCursor(&want))
	if err != nil {
		return nil, err
	}
	want.Limit = page.limit + 1
	found, err := g.findDeadLetters(ctx, want)
	if err != nil {
		return nil, err
	}
	if len(found) == 0 && req.GetKind() != "" && req.GetPageToken() == "" {
		if _, r := g.intake.Kind("kind", req.GetKind()); r != nil {
			return nil, r // no kind, and no events for it either: more likely a slip
		}
	}
	out := &granaryv1.DeadLetterServiceListResponse{}
	if len(found) > page.limit {
		found = found[:page.limit]
		last := found[page.limit-1]
		out.NextPageToken = page.token(binary.AppendUvarint([]byte(last.Kind+"/"+last.Key+"\x00"), last.Seq))
	}
	out.DeadLetters, err = g.readDeadLetters(ctx, found)
	return out, err
}

// findDeadLetters asks all shards at once and merges what they have.
func (g *Gateway) findDeadLetters(ctx context.Context, want actors.DeadLetters) ([]actors.DeadLetterAt, error) {
	read := func(uint64) *actors.Read { return &actors.Read{DeadLetters: new(want)} }
	var all []actors.DeadLetterAt
	for r, err := range g.shards.Scatter(ctx, g.router.Table(), read) {
		if err != nil {
			return nil, err
		}
		all = append(all, r.DeadLetters.Found...)
	}
	slices.SortFunc(all, func(a, b actors.DeadLetterAt) int {
		return cmp.Or(strings.Compare(a.Kind, b.Kind), strings.Compare(a.Key, b.Key), cmp.Compare(a.Seq, b.Seq))
	})
	return all[:min(len(all), want.Limit)], nil
}

// readDeadLetters reads what dead letters say, each from its shard.
func (g *Gateway) readDeadLetters(ctx context.Context, found []actors.DeadLetterAt) ([]*granaryv1.DeadLetter, error) {
	table, asked := g.router.Table(), map[uint64]*actors.Read{}
	for _, at := range found {
		shard := table.Shard("", at.Kind, at.Key)
		if asked[shard] == nil {
			asked[shard] = &actors.Read{DeadLetters: &actors.DeadLetters{}}
		}
		asked[shard].DeadLetters.Read = append(asked[shard].DeadLetters.Read, at)
	}
	for _, err := range g.shards.Scatter(ctx, table, func(shard uint64) *actors.Read { return asked[shard] }) {
		if err != nil {
			return nil, err
		}
	}
	out := make([]*granaryv1.DeadLetter, len(found))
	for i, at := range found {
		l := asked[table.Shard("", at.Kind, at.Key)].DeadLetters
		sum := l.Summaries[0]
		l.Summaries = l.Summaries[1:]
		out[i] = &granaryv1.DeadLetter{
			Grain: at.Kind + "/" + at.Key, Seq: at.Seq, Position: answer.Position(entry.Position{Lineage: l.Lineage, Index: at.Index, Ordinal: at.Ordinal}), Time: moment(at.Time),
			Type: sum.Event, Reason: answer.Text(sum.Reason, maxReason), Sender: sum.Sender,
		}
	}
	return out, nil
}

func letterCursor(want *actors.DeadLetters) func([]byte) bool {
	return func(cursor []byte) bool {
		name, rest, cut := strings.Cut(string(cursor), "\x00")
		ref, err := grains.ParseRef(name)
		seq, n := binary.Uvarint([]byte(rest))
		want.After = actors.DeadLetterAt{Kind: ref.Kind, Key: ref.Key, Seq: seq}
		return cut && err == nil && n == len(rest) && utf8.ValidString(name) && (want.Kind == "" || ref.Kind == want.Kind)
	}
}
