// Package grain serves the RPCs that read and repair grains, describe their kinds and set their retention.
package grain

import (
	"context"
	"encoding/binary"
	"strings"

	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/render"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/actorjson"
	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Service reads grains, their reminders and their dead letters, and repairs them.
type Service struct {
	Catalog *grains.Catalog
	Intake  *intake.Intake
	Shards  shardcall.Caller
	Apps    *registry.Registry
}

// Methods implements [api.Service].
func (s *Service) Methods() []api.Method {
	return []api.Method{
		api.Unary(v1.GrainService_Get_FullMethodName, "Get", s.get).Needs(api.ReadGrain).LatencySensitive(),
		api.Unary(v1.GrainService_History_FullMethodName, "History", s.history).Needs(api.ReadGrain),
		api.Unary(v1.GrainService_List_FullMethodName, "List", s.list).Needs(api.ReadKind),
		api.Unary(v1.GrainService_ListReminders_FullMethodName, "ListReminders", s.ListReminders).Needs(api.ReadKind),

		api.Unary(v1.DeadLetterService_List_FullMethodName, "ListDeadLetters", s.ListDeadLetters).Needs(api.ReadKind),
		api.Unary(v1.DeadLetterService_Get_FullMethodName, "GetDeadLetter", s.getDeadLetter).Needs(api.ReadGrain),
		api.Unary(v1.DeadLetterService_Retry_FullMethodName, "RetryDeadLetter", s.retry).
			Needs(api.AdminGrain).HoldsShutdown(),
		api.Unary(v1.DeadLetterService_Drop_FullMethodName, "DropDeadLetter", s.drop).
			Needs(api.AdminGrain).HoldsShutdown(),

		api.Unary(v1.RepairService_ListSuspended_FullMethodName, "ListSuspended", s.listSuspended).Needs(api.ReadKind),
		api.Unary(v1.RepairService_Repair_FullMethodName, "RepairGrain", s.repair).
			Needs(api.AdminGrain).HoldsShutdown(),
	}
}

// typeURL is what precedes the name of a message in an Any.
const typeURL = "type.googleapis.com/"

// named checks the grain of a read, and finds its shard.
func (s *Service) named(grain string) (kind *grains.Definition, key string, shard uint64, err error) {
	kind, key, r := s.Intake.Grain("grain", grain)
	if r != nil {
		return nil, "", 0, r
	}
	return kind, key, s.Shards.Table().Shard("", kind.Name, key), nil
}

// get is GrainService.Get.
func (s *Service) get(ctx context.Context, req *v1.GetRequest) (*v1.GetResponse, error) {
	kind, key, shard, err := s.named(req.GetGrain())
	if err != nil {
		return nil, err
	}
	if refusal := render.CheckFormat(req.GetFormat()); refusal != nil {
		return nil, refusal
	}
	get := &actors.Get{Kind: kind, Key: key}
	switch at := req.GetAt().(type) {
	case *v1.GetRequest_AtSeq:
		if get.AtSeq = at.AtSeq; at.AtSeq == 0 {
			// Before its first record every grain has the empty state; for the shard 0 means now.
			if get.State, err = kind.AppendState(nil, kind.NewState()); err != nil {
				return nil, err
			}
			return s.stateResponse(ctx, get, req)
		}
	case *v1.GetRequest_AtTime:
		if get.AtTime, err = journalTime(at.AtTime); err != nil {
			return nil, err
		}
	}
	if err := s.Shards.Fetch(ctx, shard, &actors.Read{Stale: req.GetStale(), Get: get}); err != nil {
		return nil, err
	}
	return s.stateResponse(ctx, get, req)
}

// journalTime is a time in the microseconds of journals, rounded down: a record at that microsecond is not after it. No
// journal is older than this program, so all of the time before it becomes its first microsecond; for the shard 0 means
// now.
func journalTime(t *timestamppb.Timestamp) (int64, error) {
	if err := t.CheckValid(); err != nil {
		return 0, answer.Invalid(answer.InvalidTime, "at_time",
			"must be in the years 1 to 9999, with nanos from 0 to 999999999")
	}
	return max(t.AsTime().UnixMicro(), 1), nil
}

func (s *Service) stateResponse(ctx context.Context, get *actors.Get, req *v1.GetRequest) (*v1.GetResponse, error) {
	format := req.GetFormat()
	out := &v1.GetResponse{
		Grain: get.Kind.Name + "/" + get.Key, Seq: get.Seq, Position: answer.Position(get.Position),
		LogicVersion: get.Kind.Version,
	}
	if get.Seq != 0 {
		out.Time = render.Time(get.Time)
	}
	if req.GetIncludeLoad() && get.Load != (actors.Load{}) {
		out.Load = &v1.StateLoad{SnapshotSeq: get.Load.Snapshot, Replayed: get.Load.Replayed}
	}
	if get.Kind.Name == app.EntityKind {
		var err error
		get.State, err = entitykind.Readable(get.State)
		if err != nil {
			return nil, err
		}
	}
	if format != v1.StateFormat_STATE_FORMAT_JSON {
		out.State = &anypb.Any{TypeUrl: typeURL + string(get.Kind.StateDescriptor().FullName()), Value: get.State}
	}
	if format == v1.StateFormat_STATE_FORMAT_PROTOBUF {
		return out, nil
	}
	state, err := get.Kind.DecodeState(get.State)
	if err != nil {
		return nil, err
	}
	if scripted, ok := state.(*actorv1.Actor); ok {
		out.Json, err = s.scriptState(ctx, get.Key, scripted)
		return out, err
	}
	out.Json = render.JSON(state)
	return out, nil
}

// scriptState returns what an actor's script would see as ctx.state.
func (s *Service) scriptState(ctx context.Context, key string, stored *actorv1.Actor) (*structpb.Struct, error) {
	appName, name, _ := actorkind.SplitKey(key)
	var declared *plan.Actor
	a, err := s.Apps.Load(ctx, appName)
	if err == nil {
		declared = spec.Find(a.Active.Actors, name)
	} else if answer.Of(err).Reason != answer.UnknownApp {
		return nil, err
	}
	return actorjson.Value(document.WithDefaults(stored.State, declared.GetDefaults())).GetStructValue(), nil
}

// history is GrainService.History.
func (s *Service) history(ctx context.Context, req *v1.HistoryRequest) (*v1.HistoryResponse, error) {
	kind, key, shard, err := s.named(req.GetGrain())
	if err != nil {
		return nil, err
	}
	h := &actors.History{Kind: kind, Key: key, From: req.GetFromSeq(), NewestFirst: req.GetNewestFirst()}
	next := &h.From
	if h.NewestFirst {
		next = &h.To
	}
	scope := req.GetGrain() + "\x00" + api.NumberScope(req.GetFromSeq(), h.NewestFirst)
	page, err := api.OpenPage(req, api.HistoryToken, scope, api.NumberCursor(next, max(h.From, 1)))
	if err != nil {
		return nil, err
	}
	h.Limit = page.Limit
	if err := s.Shards.Fetch(ctx, shard, &actors.Read{History: h}); err != nil {
		return nil, err
	}
	return s.historyResponse(h, page, req.GetFormat()), nil
}

// historyResponse shows as many records as fit into a page.
func (s *Service) historyResponse(h *actors.History, page api.Page, format v1.StateFormat) *v1.HistoryResponse {
	out := &v1.HistoryResponse{}
	size, more := 0, h.More
	for i := range h.Records {
		r := render.Record(s.Catalog, h, &h.Records[i], format)
		n := r.SizeVT()
		if i > 0 && size+n > api.MaxPageBytes {
			more = true
			break
		}
		if n > api.MaxPageBytes {
			r.Payload = nil // it is there as protobuf, which takes less
		}
		size += n
		out.Records = append(out.Records, r)
	}
	if n := len(out.Records); more && n > 0 {
		last := out.Records[n-1].Seq
		if !h.NewestFirst {
			out.NextPageToken = page.Token(binary.AppendUvarint(nil, last+1))
		} else if last > max(h.From, 1) {
			out.NextPageToken = page.Token(binary.AppendUvarint(nil, last-1))
		}
	}
	return out
}

// list is GrainService.List: every shard has some of the grains of a kind, and knows their order.
func (s *Service) list(ctx context.Context, req *v1.ListRequest) (*v1.ListResponse, error) {
	kind, refusal := s.Intake.Kind("kind", req.GetKind())
	if refusal != nil {
		return nil, refusal
	}
	if refusal := api.CheckPrefix("prefix", req.GetPrefix()); refusal != nil {
		return nil, refusal
	}
	var after string
	page, err := api.OpenPage(req, api.ListToken, kind.Name+"\x00"+req.GetPrefix(), api.KeyCursor(&after))
	if err != nil {
		return nil, err
	}
	want := actors.List{Kind: kind.Name, Prefix: req.GetPrefix(), After: after, Limit: page.Limit + 1}
	read := func(uint64) *actors.Read { return &actors.Read{List: new(want)} }
	found, more, err := api.Merge(s.Shards.Scatter(ctx, s.Shards.Table(), read), page.Limit,
		func(r *actors.Read) ([]actors.ListedGrain, bool) { return r.List.Grains, false },
		func(a, b *actors.ListedGrain) int { return strings.Compare(a.Key, b.Key) })
	out := &v1.ListResponse{}
	for _, l := range found {
		out.Grains = append(out.Grains, &v1.GrainSummary{Grain: kind.Name + "/" + l.Key, Seq: l.Seq,
			Time: render.Time(l.Time)})
	}
	if more {
		out.NextPageToken = page.Token([]byte(found[len(found)-1].Key))
	}
	return out, err
}
