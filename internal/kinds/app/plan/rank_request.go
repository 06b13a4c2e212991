package plan

import (
	"cmp"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of a request for a list.
const (
	MaxLimit     = 100
	defaultLimit = 10
	// maxListIDBytes leaves room for the ids of the shown items.
	maxListIDBytes = 200
)

// Groups is the number of independent samples of an experiment's variant.
const Groups = 128

// RankRequest is a checked request for a list.
type RankRequest struct {
	// ID is the event's own or generated id. It also seeds the exploration.
	ID string
	// Fields are those of the event, with its time.
	Fields Row
	// Items are the caller's own candidates.
	Items []string
	Limit int
}

// isAnonymous reports whether a request for a list has no unknown member. Unlike other events, it then needs no value.
func (e *Event) isAnonymous(object gjson.Result) bool {
	anonymous := e.Ranker != nil
	object.ForEach(func(key, _ gjson.Result) bool {
		anonymous = anonymous && (key.Str == "items" || key.Str == "limit" || e.reads([]string{key.Str}))
		return anonymous
	})
	return anonymous
}

// ReadRequest reads an event that [Event.Check] has accepted, at a time of arrival. The id may be empty.
func (r *Ranker) ReadRequest(text string, now int64) (*RankRequest, *FieldError) {
	fields := r.Request.DefaultTime(r.Request.Read(text), now)
	req := &RankRequest{ID: r.Request.ID(fields), Fields: fields, Limit: defaultLimit}
	if len(req.ID) > maxListIDBytes {
		return nil, fieldError(r.Request.Id, "the id of a list must be at most %d bytes", maxListIDBytes)
	}
	var fault *FieldError
	req.Items, fault = r.readItems(gjson.Get(text, "items"))
	if limit := gjson.Get(text, "limit"); limit.Type != gjson.Null {
		n, _ := convert(&limit, appv1.Type_TYPE_INT).(int64)
		if n < 1 || n > MaxLimit {
			return nil, misfit("limit", fmt.Sprint("a whole number from 1 to ", MaxLimit), limit)
		}
		req.Limit = int(n)
	}
	return req, fault
}

func (r *Ranker) readItems(items gjson.Result) (keys []string, _ *FieldError) {
	isSource := spec.Index(r.Sources, spec.RequestSource) >= 0
	switch {
	case items.Type == gjson.Null && isSource && len(r.Sources) == 1:
		return nil, fieldError("items", "is missing; %s ranks only the caller's items", r.Name)
	case items.Type == gjson.Null || !isSource && r.Request.reads([]string{"items"}):
		return nil, nil
	case !isSource:
		return nil, fieldError("items", "would be ignored; add request to the from of %s", r.Name)
	case !items.IsArray():
		return nil, misfit("items", "an array of keys", items)
	}
	elements, values := items.Array(), reader{event: r.Shown, mode: strict}
	if len(elements) > spec.MaxCandidates {
		return nil, fieldError("items", "has %d keys; at most %d are allowed", len(elements), spec.MaxCandidates)
	}
	for i, element := range elements {
		value, _ := values.scalar("", r.each.Key[0].Type, &element)
		if value == nil || value == "" || r.each.checkKey(r.each.Prefix+keyText(value)) != nil {
			return nil, misfit(fmt.Sprintf("items[%d]", i), "a key of "+r.Each, element)
		}
		keys = append(keys, keyText(value))
	}
	return keys, nil
}

// assign depends on the number of variants only, so editing a score moves no visitor. A request without the split's
// key is a unit of its own.
func (r *Ranker) assign(req *RankRequest) *pb.Assignment {
	unit := cmp.Or(r.Request.ListKey(req.Fields, r.Split), req.ID)
	hash := xxhash.Sum64String("split " + CaseKey(r.Request.app, r.Name, unit))
	return &pb.Assignment{Experiment: r.Experiment, Split: r.Split, Group: uint32(hash % Groups),
		Variant: uint32(hash / Groups % uint64(len(r.Variants)))}
}
