package grain

import (
	"cmp"
	"context"
	"encoding/binary"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/render"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// maxReason is how much of the reason of a dead letter a list shows, in bytes. All of it is in the dead letter itself.
const maxReason = 512

// letterNamed checks the name of a dead letter and finds its shard. The kind need not be one that this cluster runs:
// events for kinds that are not there are dead letters too.
func (s *Service) letterNamed(grain string, seq uint64) (ref grains.Ref, shard uint64, err error) {
	if ref, err = anyGrain(s.Intake, grain); err == nil && seq == 0 {
		return ref, 0, answer.Invalid(answer.InvalidSeq, "seq", "is required; a grain's records start at seq 1")
	}
	return ref, s.Shards.Table().Shard("", ref.Kind, ref.Key), err
}

// anyGrain parses the name of a grain whose kind may be unknown, but not hidden.
func anyGrain(in *intake.Intake, grain string) (grains.Ref, error) {
	ref, err := grains.ParseRef(grain)
	if err != nil {
		return ref, answer.Invalid(answer.InvalidGrain, "grain", "%v", err)
	}
	if api.HiddenKind(ref.Kind) {
		_, unknown := in.Kind("grain", ref.Kind)
		return ref, unknown
	}
	return ref, nil
}

// getDeadLetter is DeadLetterService.Get.
func (s *Service) getDeadLetter(
	ctx context.Context, req *v1.DeadLetterServiceGetRequest,
) (*v1.DeadLetterServiceGetResponse, error) {
	ref, shard, err := s.letterNamed(req.GetGrain(), req.GetSeq())
	if err != nil {
		return nil, err
	}
	l := &actors.DeadLetter{Kind: ref.Kind, Key: ref.Key, Seq: req.GetSeq()}
	if err := s.Shards.Fetch(ctx, shard, &actors.Read{DeadLetter: l}); err != nil {
		return nil, err
	}
	h, format := &actors.History{Lineage: l.Lineage}, v1.StateFormat_STATE_FORMAT_PROTOBUF
	if kind, ok := s.Catalog.Kind(ref.Kind); ok {
		h.Kind, format = kind, v1.StateFormat_STATE_FORMAT_UNSPECIFIED
	}
	out := &v1.DeadLetterServiceGetResponse{
		Grain: req.GetGrain(), Record: render.Record(s.Catalog, h, &l.Record, format), Open: l.Open, Settled: l.Settled,
		RetriedAs: l.RetriedAs,
	}
	if proto.Size(out) > api.MaxPageBytes {
		out.Record.Payload = nil // it is there as protobuf, which takes less
	}
	return out, nil
}

// retry is DeadLetterService.Retry.
func (s *Service) retry(ctx context.Context, req *v1.RetryRequest) (*v1.RetryResponse, error) {
	in, err := s.settle(ctx, req.GetGrain(), req.GetSeq(), true)
	if err != nil {
		return nil, err
	}
	return &v1.RetryResponse{Result: answer.Result(&in.Result, false)}, nil
}

// drop is DeadLetterService.Drop.
func (s *Service) drop(ctx context.Context, req *v1.DropRequest) (*v1.DropResponse, error) {
	if _, err := s.settle(ctx, req.GetGrain(), req.GetSeq(), false); err != nil {
		return nil, err
	}
	return &v1.DropResponse{}, nil
}

// settle asks the shard of a dead letter to settle it, and waits.
func (s *Service) settle(ctx context.Context, grain string, seq uint64, retry bool) (*actors.Settle, error) {
	ref, shard, err := s.letterNamed(grain, seq)
	if err != nil {
		return nil, err
	}
	in := &actors.Settle{Kind: ref.Kind, Key: ref.Key, Seq: seq, Retry: retry}
	return in, s.Shards.Write(ctx, shard, in)
}

// ListDeadLetters is DeadLetterService.List: the shards are asked for keys, and those that have some of the page for
// what these say.
func (s *Service) ListDeadLetters(
	ctx context.Context, req *v1.DeadLetterServiceListRequest,
) (*v1.DeadLetterServiceListResponse, error) {
	if req.GetKind() != "" {
		if _, err := grains.ParseRef(req.GetKind() + "/key"); err != nil {
			_, r := s.Intake.Kind("kind", req.GetKind())
			return nil, r
		}
	}
	if refusal := api.CheckPrefix("prefix", req.GetPrefix()); refusal != nil {
		return nil, refusal
	} else if req.GetPrefix() != "" && req.GetKind() == "" {
		return nil, answer.Invalid(answer.InvalidPrefix, "prefix", "requires a kind")
	}
	want := actors.DeadLetters{Kind: req.GetKind(), Prefix: req.GetPrefix()}
	page, err := api.OpenPage(req, api.DeadLetterToken, want.Kind+"\x00"+want.Prefix, letterCursor(&want))
	if err != nil {
		return nil, err
	}
	want.Limit = page.Limit + 1
	read := func(uint64) *actors.Read { return &actors.Read{DeadLetters: new(want)} }
	found, more, err := api.Merge(s.Shards.Scatter(ctx, s.Shards.Table(), read), page.Limit,
		func(r *actors.Read) ([]actors.DeadLetterAt, bool) { return r.DeadLetters.Found, false },
		func(a, b *actors.DeadLetterAt) int {
			return cmp.Or(strings.Compare(a.Kind, b.Kind), strings.Compare(a.Key, b.Key), cmp.Compare(a.Seq, b.Seq))
		})
	if err != nil {
		return nil, err
	}
	if len(found) == 0 && req.GetKind() != "" && req.GetPageToken() == "" {
		if _, r := s.Intake.Kind("kind", req.GetKind()); r != nil {
			return nil, r // no kind, and no events for it either: more likely a slip
		}
	}
	out := &v1.DeadLetterServiceListResponse{}
	if more {
		last := found[len(found)-1]
		out.NextPageToken = page.Token(binary.AppendUvarint([]byte(last.Kind+"/"+last.Key+"\x00"), last.Seq))
	}
	out.DeadLetters, err = s.readDeadLetters(ctx, found)
	return out, err
}

// readDeadLetters reads what dead letters say, each from its shard.
func (s *Service) readDeadLetters(ctx context.Context, found []actors.DeadLetterAt) ([]*v1.DeadLetter, error) {
	table, asked := s.Shards.Table(), map[uint64]*actors.Read{}
	for _, at := range found {
		shard := table.Shard("", at.Kind, at.Key)
		if asked[shard] == nil {
			asked[shard] = &actors.Read{DeadLetters: &actors.DeadLetters{}}
		}
		asked[shard].DeadLetters.Read = append(asked[shard].DeadLetters.Read, at)
	}
	for _, err := range s.Shards.Scatter(ctx, table, func(shard uint64) *actors.Read { return asked[shard] }) {
		if err != nil {
			return nil, err
		}
	}
	out := make([]*v1.DeadLetter, len(found))
	for i, at := range found {
		l := asked[table.Shard("", at.Kind, at.Key)].DeadLetters
		sum := l.Summaries[0]
		l.Summaries = l.Summaries[1:]
		out[i] = &v1.DeadLetter{
			Grain: at.Kind + "/" + at.Key, Seq: at.Seq, Time: render.Time(at.Time),
			Position: answer.Position(entry.Position{Lineage: l.Lineage, Index: at.Index, Ordinal: at.Ordinal}),
			Type:     sum.Event, Reason: answer.Text(sum.Reason, maxReason), Sender: sum.Sender,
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
