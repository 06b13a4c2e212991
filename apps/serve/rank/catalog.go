package rank

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// minShardPage keeps the pages of a cluster with many shards from being nearly empty.
const minShardPage = 32

// Catalogs implements CatalogService.
type Catalogs struct {
	Apps        *registry.Registry
	Ingest      *ingest.Service
	GetFeatures func(context.Context, *appv1.GetFeaturesRequest) (*appv1.GetFeaturesResponse, error)
}

// catalog is an event with replaces, and the entity that its rows describe.
type catalog struct {
	event    *plan.Event
	target   *plan.Target
	delisted *pb.Query
	// primary says that the event decides which items are ranked.
	primary bool
}

// listedMethod takes the query of a catalog, and returns the items that exist and are not delisted.
var listedMethod = shardcall.NewPeek("granary.entity.v1/Listed",
	func(p actors.Peeker, req *pb.ReadRequest) (*appv1.ListItemsResponse, error) {
		res := &appv1.ListItemsResponse{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.EntityKind, key)
			if err != nil {
				return nil, err
			}
			if item := listedItem(key, state.(*pb.Entity), req.Queries[0]); item != nil {
				res.Items = append(res.Items, item)
			}
		}
		return res, nil
	})

func listedItem(grainKey string, state *pb.Entity, q *pb.Query) *appv1.CatalogItem {
	var delisted any
	at := state.Born
	aggregate.Read(state, nil, func(e *pb.Entity) {
		for _, s := range e.Series {
			if s.Id == q.Series && len(s.Times) > 0 {
				at = s.Times[len(s.Times)-1]
				delisted, _ = plan.EvaluateFor(e, q, max(at, s.Newest), max(at, s.Newest))
			}
		}
	})
	if gone, _ := delisted.(bool); gone || state.Born == 0 {
		return nil
	}
	_, _, key := plan.SplitKey(grainKey)
	return &appv1.CatalogItem{Key: key, RowTime: timestamppb.New(time.UnixMicro(at)), NoRow: delisted == nil}
}

// ListItems is CatalogService.ListItems.
func (s Catalogs) ListItems(ctx context.Context, req *appv1.ListItemsRequest) (*appv1.ListItemsResponse, error) {
	res := &appv1.ListItemsResponse{ReadTime: timestamppb.New(s.Apps.Now())}
	c, err := s.open(ctx, req.App, req.Event)
	if err != nil {
		return nil, err
	}
	keys, last, err := s.requestedKeys(ctx, c, req)
	if err != nil {
		return nil, err
	}
	res.Entity, res.NextPageToken = c.target.Role, strings.TrimPrefix(last, c.target.Prefix)
	res.Items, err = s.readListed(ctx, c, keys)
	return res, err
}

// RemoveItems is CatalogService.RemoveItems.
func (s Catalogs) RemoveItems(ctx context.Context, req *appv1.RemoveItemsRequest) (*appv1.RemoveItemsResponse, error) {
	if len(req.Items) == 0 || len(req.Items) > registry.MaxKeys {
		return nil, answer.Invalid(registry.InvalidKey, "items", "has %d items; give 1 to %d", len(req.Items),
			registry.MaxKeys)
	}
	c, err := s.open(ctx, req.App, req.Event)
	if err != nil {
		return nil, err
	}
	keys, wanted := make([]string, len(req.Items)), map[string]*appv1.CatalogItem{}
	for i, item := range req.Items {
		keys[i], err = c.target.ParseKey(item.Key)
		if err != nil {
			return nil, answer.Invalid(registry.InvalidKey, fmt.Sprintf("items[%d].key", i), "%v", err)
		}
		wanted[item.Key] = item
	}
	slices.Sort(keys)
	listed, err := s.readListed(ctx, c, slices.Compact(keys))
	if err != nil {
		return nil, err
	}
	send := &appv1.SendEventsRequest{App: req.App, Event: req.Event, ImportId: req.ImportId, WaitAll: true,
		FromFile: true, OmitDecisions: true}
	for _, item := range listed {
		if proto.Equal(item, wanted[item.Key]) {
			send.Events = append(send.Events, c.delisting(item))
		}
	}
	res, err := s.Ingest.Send(ctx, send)
	return &appv1.RemoveItemsResponse{Removed: res.GetAccepted()}, err
}

func (s Catalogs) open(ctx context.Context, name, event string) (*catalog, error) {
	a, err := s.Apps.LoadFresh(ctx, name)
	if err != nil {
		return nil, err
	}
	e := a.Active.Event(event)
	if a.Event(event) == nil {
		return nil, registry.Unknown(answer.UnknownEvent, "event", event, spec.Names(a.Newest().Events))
	} else if subjectPrefix(e) != subjectPrefix(a.Newest().Event(event)) {
		return nil, a.ErrPending(answer.UnknownEvent, "event", event)
	} else if subjectPrefix(e) == "" {
		return nil, answer.Invalid(registry.InvalidEvent, "event",
			"%s is not a catalogue; it needs replaces: true and an entity",
			event)
	}
	target, feature := e.Subject()
	for i, f := range e.Fields {
		if f.Value != "" && (slices.Contains(target.KeyFields, i) || f.Name == e.EventSpec.Time) {
			return nil, answer.Invalid(registry.InvalidEvent, "event",
				"%s computes %s, so its items can be removed only by rows with %s: true", event, f.Name, spec.Delisted)
		}
	}
	return &catalog{e, target, target.Queries[feature], feature == target.Delisting()}, nil
}

// subjectPrefix returns the start of the grain keys of an event's items, or "".
func subjectPrefix(e *plan.Event) string {
	if e == nil {
		return ""
	}
	if target, _ := e.Subject(); target != nil {
		return target.Prefix
	}
	return ""
}

func (s Catalogs) requestedKeys(ctx context.Context, c *catalog, req *appv1.ListItemsRequest,
) (keys []string, last string, _ error) {
	if req.Key == "" {
		return s.listKeys(ctx, c.target.Prefix, c.target.Prefix+req.PageToken)
	}
	key, err := c.target.ParseKey(req.Key)
	if err != nil {
		return nil, "", answer.Invalid(registry.InvalidKey, "key", "%v", err)
	}
	return []string{key}, "", nil
}

// listKeys returns the next grain keys of all shards, and the last of them if more may follow.
func (s Catalogs) listKeys(ctx context.Context, prefix, after string) (keys []string, last string, _ error) {
	table := s.Apps.Grains.Table()
	limit := max(minShardPage, registry.MaxKeys/table.Len())
	read := func(uint64) *actors.Read {
		return &actors.Read{List: &actors.List{Kind: app.EntityKind, Prefix: prefix, After: after, Limit: limit}}
	}
	var ends []string // of the full pages
	for r, err := range s.Apps.Grains.Scatter(ctx, table, read) {
		if err != nil {
			return nil, "", err
		}
		for _, g := range r.List.Grains {
			keys = append(keys, g.Key)
		}
		if len(r.List.Grains) == limit {
			ends = append(ends, keys[len(keys)-1])
		}
	}
	slices.Sort(keys)
	if len(keys) > registry.MaxKeys {
		ends = append(ends, keys[registry.MaxKeys-1])
	}
	if ends == nil {
		return keys, "", nil
	}
	last = slices.Min(ends)
	return keys[:slices.Index(keys, last)+1], last, nil
}

func (s Catalogs) readListed(ctx context.Context, c *catalog, keys []string) (items []*appv1.CatalogItem, _ error) {
	for _, g := range s.Apps.Grains.GroupByShard(app.EntityKind, keys) {
		for part := range slices.Chunk(g.Keys, shardcall.PeekKeys) {
			req := &pb.ReadRequest{Keys: part, Queries: []*pb.Query{c.delisted}}
			res, err := listedMethod.OnShard(ctx, s.Apps.Grains.Caller, g.Shard, req)
			if err != nil {
				return nil, err
			}
			items = append(items, res.Items...)
		}
	}
	if !c.primary {
		items = slices.DeleteFunc(items, (*appv1.CatalogItem).GetNoRow) // they have nothing to clear
	}
	slices.SortFunc(items, func(a, b *appv1.CatalogItem) int { return strings.Compare(a.Key, b.Key) })
	return items, nil
}

// delisting returns the event that removes an item. It has the time of the latest row, so that sending that row again
// lists the item.
func (c *catalog) delisting(item *appv1.CatalogItem) string {
	object := map[string]any{spec.Delisted: true}
	values, _ := c.target.KeyValues(item.Key) // the key is that of a grain
	for n, i := range c.target.KeyFields {
		setField(object, c.event.Fields[i], values[n])
	}
	at := item.RowTime.AsTime()
	if item.NoRow {
		at = time.Unix(1, 0).UTC() // before any first row
	}
	if f := spec.Find(c.event.Fields, c.event.EventSpec.Time); f != nil {
		setField(object, f, at)
	}
	text, _ := json.Marshal(object) // it has only scalars and objects
	return string(text)
}

func setField(object map[string]any, f *appv1.Field, value any) {
	path := spec.Paths(f)[0]
	for _, step := range path[:len(path)-1] {
		inner, ok := object[step].(map[string]any)
		if !ok {
			inner = map[string]any{}
			object[step] = inner
		}
		object = inner
	}
	object[path[len(path)-1]] = value
}
