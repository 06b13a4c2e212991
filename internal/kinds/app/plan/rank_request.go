package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/internal/base/excerpt"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of a request for a list.
const (
	MaxLimit     = 100
	defaultLimit = 10
	// maxListIDBytes leaves room for the ids of the shown items.
	maxListIDBytes = 200
	// maxOffset is the most positions that can precede a page.
	maxOffset  = 1000
	maxIgnored = 16
)

// rankMembers are what a request may have beside the event's fields.
var rankMembers = []string{"items", "limit", "offset", "pageToken"}

// RankRequest is a checked request for a list.
type RankRequest struct {
	// ID is the event's own or generated id. It also seeds the exploration.
	ID string
	// Fields are those of the event, with its time.
	Fields Row
	// Items are the caller's own candidates.
	Items []string
	Limit int
	// Offset is the number of positions on earlier pages, by the request's offset or its token.
	Offset int
	// Variant is empty, or names the one that a preview has chosen.
	Variant string

	// age is the time from the event to its arrival.
	age     time.Duration
	earlier pageToken
	ignored []string
}

// FirstID returns the id of the first page, if a token names it, and otherwise the request's own.
func (req *RankRequest) FirstID() string { return cmp.Or(req.earlier.firstID, req.ID) }

// isAnonymous reports whether a request for a list has no unknown member. Unlike other events, it then needs no value.
func (e *Event) isAnonymous(object gjson.Result) bool {
	return e.Ranker != nil && len(e.ignoredMembers(object)) == 0
}

// ignoredMembers returns the first members of a request that neither a field nor the ranking reads.
func (e *Event) ignoredMembers(object gjson.Result) (names []string) {
	object.ForEach(func(key, _ gjson.Result) bool {
		if !slices.Contains(rankMembers, key.Str) && !e.reads([]string{key.Str}) {
			note(&names, strings.ToValidUTF8(excerpt.Of(key.Str), "?"))
		}
		return len(names) < maxIgnored
	})
	return names
}

// ReadRequest reads an event that [Event.Check] has accepted, at a time of arrival. The id may be empty.
func (r *Ranker) ReadRequest(text string, now int64) (*RankRequest, *FieldError) {
	fields := r.Request.DefaultTime(r.Request.Read(text), now)
	req := &RankRequest{ID: r.Request.ID(fields), Fields: fields, Limit: defaultLimit}
	if len(req.ID) > maxListIDBytes {
		return nil, fieldError(r.Request.Id, "the id of a list must be at most %d bytes", maxListIDBytes)
	}
	req.age = time.Duration(now-r.Request.Time(fields, now)) * time.Microsecond
	req.ignored = r.Request.ignoredMembers(gjson.Parse(text))
	var fault *FieldError
	req.Items, fault = r.readItems(text)
	if limit := gjson.Get(text, "limit"); limit.Type != gjson.Null {
		n, _ := convert(&limit, appv1.Type_TYPE_INT).(int64)
		if n < 1 || n > MaxLimit {
			return nil, misfit("limit", fmt.Sprint("a whole number from 1 to ", MaxLimit), limit)
		}
		req.Limit = int(n)
	}
	return req, cmp.Or(fault, r.readPage(req, text))
}

// pageMember returns a member of a request, unless the app has declared it as a field.
func (r *Ranker) pageMember(text, name string) gjson.Result {
	if r.Request.reads([]string{name}) {
		return gjson.Result{}
	}
	return gjson.Get(text, name)
}

func (r *Ranker) readPage(req *RankRequest, text string) *FieldError {
	offset, token := r.pageMember(text, "offset"), r.pageMember(text, "pageToken")
	if offset.Type != gjson.Null {
		n, ok := convert(&offset, appv1.Type_TYPE_INT).(int64)
		if !ok || n < 0 || n > maxOffset {
			return misfit("offset", fmt.Sprint("a whole number from 0 to ", maxOffset), offset)
		}
		req.Offset = int(n)
	}
	if token.String() == "" {
		return nil
	} else if req.Offset > 0 {
		return fieldError("offset", "cannot be combined with pageToken, which has the position; leave it out")
	}
	earlier, ok := r.parseToken(token.Str)
	if !ok {
		return misfit("pageToken", "the nextPageToken of a list of "+r.Name, token)
	}
	if !r.continues(earlier, req.Fields) { // the shopper has chosen another filter, so the list starts again
		note(&req.ignored, "pageToken")
		return nil
	}
	req.earlier, req.Offset = earlier, len(earlier.items)
	return nil
}

// LacksItems reports whether a request has no items although they are the only source.
func (r *Ranker) LacksItems(text string) bool {
	return len(r.Sources) == 1 && r.Sources[0].Name == spec.RequestSource && gjson.Get(text, "items").Type == gjson.Null
}

func (r *Ranker) readItems(text string) (keys []string, _ *FieldError) {
	items := gjson.Get(text, "items")
	isSource := spec.Index(r.Sources, spec.RequestSource) >= 0
	switch {
	case r.LacksItems(text):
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
