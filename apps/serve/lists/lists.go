// Package lists serves the lists that the rules and rankings of apps consult.
package lists

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	"github.com/granary-dev/granary/grains/runtime/sharedstate"
	"github.com/granary-dev/granary/internal/duration"
	"github.com/granary-dev/granary/internal/lru"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Error reasons of lists.
const (
	InvalidList = "INVALID_LIST"
	UnknownList = "UNKNOWN_LIST"
	// ListChanged refuses a write whose caller has seen another state.
	ListChanged = "LIST_CHANGED"
)

// Service reads and changes the block lists, allow lists and named lists of apps.
type Service struct {
	grains *shardcall.Grains
	apps   *registry.Registry

	states lru.Cache[string, listsState]   // by app
	parts  lru.Cache[string, *pb.ListPart] // by grain key
	// packing is set while a call writes new parts.
	packing atomic.Bool
}

// New returns a service with empty caches.
func New(apps *registry.Registry) *Service {
	return &Service{grains: apps.Grains, apps: apps,
		states: lru.New[string, listsState](listStateBytes).ExpireIdle(sharedstate.CacheIdle),
		parts:  lru.New[string, *pb.ListPart](listCacheBytes).ExpireIdle(sharedstate.CacheIdle)}
}

// Change is AppService.ChangeLists. It returns once every node uses the change.
func (s *Service) Change(ctx context.Context, req *appv1.ChangeListsRequest) (*appv1.ChangeListsResponse, error) {
	change, err := s.listChange(req)
	if err != nil {
		return nil, err
	}
	a, err := s.apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	parse, unknown := a.Active.ListKeyParser(req.Name)
	if unknown != nil && a.Pending != nil {
		parse, unknown = a.Pending.ListKeyParser(req.Name)
	}
	change.Name = a.ListScope(req.Name)
	if !change.Remove && a.Pending != nil && slices.Contains(a.Active.ScopesLostIn(a.Pending), change.Name) {
		return nil, &answer.Refusal{Code: codes.FailedPrecondition, Reason: registry.KeyChanging, Message: fmt.Sprintf(
			"version %d would no longer match these keys of %s; list another field, or repeat this once that version "+
				"is active", a.Pending.Number, req.Name)}
	}
	if unknown != nil {
		lists, err := s.builtInLists(ctx, req.App)
		if err != nil {
			return nil, err
		}
		if !change.Remove || !lists.Has(req.Name) {
			return nil, unknownList(unknown)
		}
	}
	for i, key := range req.Keys {
		// An entry from an earlier version can be removed as it is listed.
		if change.Remove && grains.CheckKey(key) == nil {
			change.Keys = append(change.Keys, key)
		}
		if parse == nil {
			continue
		} else if parsed, err := parse(key); err == nil {
			change.Keys = append(change.Keys, parsed)
		} else if !change.Remove {
			return nil, answer.Invalid(registry.InvalidKey, fmt.Sprintf("keys[%d]", i), "%v", err)
		}
	}
	slices.Sort(change.Keys)
	change.Keys = slices.Compact(change.Keys)
	reply, err := s.changeIfSeen(ctx, req, change)
	if err != nil {
		return nil, err
	}
	// A retry changes nothing, but must wait too.
	return &appv1.ChangeListsResponse{Changed: reply.Changed, Kept: reply.Kept}, s.awaitNodes(ctx, req.App)
}

// askLists reports a rejection as a fault in a field of the request.
func (s *Service) askLists(ctx context.Context, name, field string, event, reply proto.Message) error {
	err := s.grains.Ask(ctx, app.ListsGrain(name), event, reply)
	if err != nil && answer.Of(err).Reason == answer.Rejected {
		_, why, _ := strings.Cut(answer.Of(err).Message, ": ")
		return answer.Invalid(InvalidList, field, "%s", why)
	}
	return err
}

// awaitNodes returns once every node uses the current lists of an app.
func (s *Service) awaitNodes(ctx context.Context, name string) error {
	err := s.pause(ctx, app.MaxAge)
	if err != nil {
		return err
	}
	a, err := s.apps.Load(ctx, name)
	if err != nil || len(a.Active.Spec.Decide) == 0 { // only the lists of decisions are kept
		return err
	}
	return s.apps.ConfirmCopies(ctx, grains.Ref{Kind: app.ListsKind, Key: name})
}

func (s *Service) pause(ctx context.Context, d time.Duration) error {
	s.grains.Clock.Wait(ctx, nil, d)
	if ctx.Err() != nil {
		return answer.Routing(context.Cause(ctx))
	}
	return nil
}

func unknownList(cause error) error {
	return answer.InvalidCode(codes.NotFound, UnknownList, "name", "%v", cause)
}

// listChange returns the change without its scope and keys.
func (s *Service) listChange(req *appv1.ChangeListsRequest) (*pb.ChangeLists, error) {
	change := &pb.ChangeLists{Remove: req.Action == appv1.ListAction_LIST_ACTION_UNLIST,
		Blocked: req.Action == appv1.ListAction_LIST_ACTION_BLOCK, Shorten: req.Shorten}
	switch d := req.Duration.AsDuration(); {
	case !change.Remove && !change.Blocked && req.Action != appv1.ListAction_LIST_ACTION_ALLOW:
		return nil, answer.Invalid(InvalidList, "action", "must be block, allow or unlist")
	case len(req.Keys) == 0 || len(req.Keys) > listkind.MaxListed:
		return nil, answer.Invalid(registry.InvalidKey, "keys", "has %d keys; give 1 to %d", len(req.Keys),
			listkind.MaxListed)
	case req.Duration == nil:
	case change.Remove:
		return nil, answer.Invalid(InvalidList, "duration", "applies only to block and allow")
	case d < time.Second || d > spec.MaxWindow:
		return nil, answer.Invalid(InvalidList, "duration", "must be from 1s to %s", duration.Format(spec.MaxWindow))
	default:
		change.Until = s.apps.Now().Add(d).UnixMicro()
	}
	return change, nil
}

// Entries returns up to limit of the requested entries that follow an entry, by name and key.
func (s *Service) Entries(ctx context.Context, req *appv1.GetListsRequest, after *appv1.ListEntry, limit int,
) ([]*appv1.ListEntry, error) {
	a, err := s.apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	lists, err := s.builtInLists(ctx, req.App)
	if err != nil {
		return nil, err
	}
	scope := a.ListScope(req.Name)
	if req.Name != "" && !lists.Has(scope) {
		if _, err := a.Active.ListKeyParser(req.Name); err != nil {
			return nil, unknownList(err)
		}
	}
	var entries []table.Entry
	names := map[string]string{}
	for e := range lists.Entries() {
		if req.Name != "" && e.Scope != scope || !strings.HasPrefix(e.Key, req.KeyPrefix) {
			continue
		}
		if names[e.Scope] == "" {
			names[e.Scope] = a.ListName(e.Scope)
		}
		e.Scope = names[e.Scope]
		if byNameAndKey(e, table.Entry{Scope: after.Name, Key: after.Key}) > 0 {
			entries = append(entries, e)
		}
	}
	slices.SortFunc(entries, byNameAndKey)
	return describeEntries(a.Active, entries[:min(limit, len(entries))]), nil
}

func (s *Service) builtInLists(ctx context.Context, name string) (table.BuiltIn, error) {
	state, err := s.readLists(ctx, name)
	if err != nil {
		return table.BuiltIn{}, err
	}
	return table.BuiltInAt(state, s.apps.Now().UnixMicro()), nil
}

func byNameAndKey(a, b table.Entry) int {
	return cmp.Or(strings.Compare(a.Scope, b.Scope), strings.Compare(a.Key, b.Key))
}

func describeEntries(v *plan.Version, entries []table.Entry) (described []*appv1.ListEntry) {
	var parse func(string) (string, error)
	for i, e := range entries {
		if i == 0 || e.Scope != entries[i-1].Scope {
			parse, _ = v.ListKeyParser(e.Scope)
		}
		entry := &appv1.ListEntry{Name: e.Scope, Key: e.Key, Blocked: e.Blocked, Unused: true}
		if parse != nil {
			parsed, _ := parse(e.Key)
			entry.Unused = parsed != e.Key
		}
		if e.Until != 0 {
			entry.ExpireTime = timestamppb.New(time.UnixMicro(e.Until))
		}
		described = append(described, entry)
	}
	return described
}
