package apps

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/duration"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Error reasons of lists.
const (
	InvalidList = "INVALID_LIST"
	UnknownList = "UNKNOWN_LIST"
)

// ChangeLists is AppService.ChangeLists. It returns once every node uses the change.
func (s *Service) ChangeLists(ctx context.Context, req *appv1.ChangeListsRequest) (*appv1.ChangeListsResponse, error) {
	change, err := s.listChange(req)
	if err != nil {
		return nil, err
	}
	a, err := s.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	parse, unknown := a.Active.ListKeyParser(req.Name)
	if unknown != nil && a.Pending != nil {
		parse, unknown = a.Pending.ListKeyParser(req.Name)
	}
	if unknown != nil {
		lists := &pb.Lists{}
		if err := s.Grains.Get(ctx, app.ListsGrain(req.App), lists); err != nil {
			return nil, err
		} else if !change.Remove || spec.Index(lists.Lists, req.Name) < 0 {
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
			return nil, answer.Invalid(InvalidKey, fmt.Sprintf("keys[%d]", i), "%v", err)
		}
	}
	slices.Sort(change.Keys)
	change.Keys = slices.Compact(change.Keys)
	reply := &pb.ListsChanged{}
	err = s.askLists(ctx, req.App, "keys", change, reply)
	if err != nil {
		return nil, err
	}
	// A retry changes nothing, but must wait too.
	return &appv1.ChangeListsResponse{Changed: reply.Changed}, s.pause(ctx, app.MaxAge)
}

// askLists reports a rejection as a fault in a field of the request.
func (s *Service) askLists(ctx context.Context, name, field string, event, reply proto.Message) error {
	err := s.Grains.Ask(ctx, app.ListsGrain(name), event, reply)
	if err != nil && answer.Of(err).Reason == answer.Rejected {
		_, why, _ := strings.Cut(answer.Of(err).Message, ": ")
		return answer.Invalid(InvalidList, field, "%s", why)
	}
	return err
}

func (s *Service) pause(ctx context.Context, d time.Duration) error {
	s.Grains.Clock.Wait(ctx, nil, d)
	if ctx.Err() != nil {
		return answer.Routing(context.Cause(ctx))
	}
	return nil
}

func unknownList(cause error) error {
	return answer.InvalidCode(codes.NotFound, UnknownList, "name", "%v", cause)
}

// listChange returns the change without its keys.
func (s *Service) listChange(req *appv1.ChangeListsRequest) (*pb.ChangeLists, error) {
	change := &pb.ChangeLists{Name: req.Name, Remove: req.Action == appv1.ListAction_LIST_ACTION_UNLIST,
		Blocked: req.Action == appv1.ListAction_LIST_ACTION_BLOCK}
	switch d := req.Duration.AsDuration(); {
	case !change.Remove && !change.Blocked && req.Action != appv1.ListAction_LIST_ACTION_ALLOW:
		return nil, answer.Invalid(InvalidList, "action", "must be block, allow or unlist")
	case len(req.Keys) == 0 || len(req.Keys) > app.MaxListed:
		return nil, answer.Invalid(InvalidKey, "keys", "has %d keys; give 1 to %d", len(req.Keys), app.MaxListed)
	case req.Duration == nil:
	case change.Remove:
		return nil, answer.Invalid(InvalidList, "duration", "applies only to block and allow")
	case d < time.Second || d > spec.MaxWindow:
		return nil, answer.Invalid(InvalidList, "duration", "must be from 1s to %s", duration.Format(spec.MaxWindow))
	default:
		change.Until = s.Now().Add(d).UnixMicro()
	}
	return change, nil
}

// ListEntries returns up to limit of the requested entries that follow an entry, by name and key.
func (s *Service) ListEntries(ctx context.Context, req *appv1.GetListsRequest, after *appv1.ListEntry, limit int,
) (entries []*appv1.ListEntry, _ error) {
	name, only, lists := req.App, req.Name, &pb.Lists{}
	a, err := s.LoadFresh(ctx, name)
	if err == nil {
		err = s.Grains.Get(ctx, app.ListsGrain(name), lists)
	}
	if err != nil {
		return nil, err
	} else if only != "" && spec.Index(lists.Lists, only) < 0 {
		if _, err := a.Active.ListKeyParser(only); err != nil {
			return nil, unknownList(err)
		}
	}
	now := s.Now().UnixMicro()
	for _, list := range lists.Lists {
		if list.Name < after.Name || only != "" && list.Name != only {
			continue
		}
		parse, _ := a.Active.ListKeyParser(list.Name)
		for i := 0; i < len(list.Keys) && len(entries) < limit; i++ {
			key, until := list.Keys[i], list.Until[i]
			if list.Name == after.Name && key <= after.Key || until != 0 && until <= now ||
				!strings.HasPrefix(key, req.KeyPrefix) {
				continue
			}
			entry := &appv1.ListEntry{Name: list.Name, Key: key, Blocked: list.Blocked[i], Unused: true}
			if parse != nil {
				parsed, _ := parse(key)
				entry.Unused = parsed != key
			}
			if until != 0 {
				entry.ExpireTime = timestamppb.New(time.UnixMicro(until))
			}
			entries = append(entries, entry)
		}
	}
	return entries, nil
}
