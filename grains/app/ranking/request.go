package ranking

import (
	"cmp"
	"fmt"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// Limits of a request for a list.
const (
	defaultLimit = 10
	// maxListIDBytes leaves room for the ids of the shown items.
	maxListIDBytes = 200
	// maxOffset is the most positions that can precede a page.
	maxOffset = 1000
)

// Request is a checked request for a list.
type Request struct {
	// ID is the event's own or generated id. It also seeds the exploration.
	ID string
	// Fields are those of the event, with its time.
	Fields plan.Row
	// Items are the caller's own candidates.
	Items []string
	Limit int
	// Offset is the number of positions on earlier pages, by the request's offset or its token.
	Offset int
	// Variant is empty, or names the one that a preview has chosen.
	Variant string

	ranker *plan.Ranker
	// age is the time from the event to its arrival.
	age     time.Duration
	earlier pageToken
	ignored []string
}

// firstID returns the id of the first page, if a token names it, and otherwise the request's own.
func (req *Request) firstID() string { return cmp.Or(req.earlier.firstID, req.ID) }

// ReadRequest reads an event that [plan.Event.Check] has accepted, at a time of arrival. The id may be empty.
func ReadRequest(r *plan.Ranker, text string, now int64) (*Request, *plan.FieldError) {
	fields := r.Request.DefaultTime(r.Request.Read(text), now)
	req := &Request{ranker: r, ID: r.Request.ID(fields), Fields: fields, Limit: defaultLimit}
	if len(req.ID) > maxListIDBytes {
		return nil, fieldError(r.Request.Id, "the id of a list must be at most %d bytes", maxListIDBytes)
	}
	req.age = time.Duration(now-r.Request.Time(fields, now)) * time.Microsecond
	req.ignored = r.Request.IgnoredMembers(gjson.Parse(text))
	var fault *plan.FieldError
	req.Items, fault = readItems(r, text)
	if limit := gjson.Get(text, "limit"); limit.Type != gjson.Null {
		n, _ := plan.ReadInt(limit)
		if n < 1 || n > plan.MaxLimit {
			return nil, plan.Misfit("limit", fmt.Sprint("a whole number from 1 to ", plan.MaxLimit), limit)
		}
		req.Limit = int(n)
	}
	return req, cmp.Or(fault, readPage(r, req, text))
}

// pageMember returns a member of a request, unless the app has declared it as a field.
func pageMember(r *plan.Ranker, text, name string) gjson.Result {
	if r.Request.ReadsMember(name) {
		return gjson.Result{}
	}
	return gjson.Get(text, name)
}

func readPage(r *plan.Ranker, req *Request, text string) *plan.FieldError {
	offset, token := pageMember(r, text, "offset"), pageMember(r, text, "pageToken")
	if offset.Type != gjson.Null {
		n, ok := plan.ReadInt(offset)
		if !ok || n < 0 || n > maxOffset {
			return plan.Misfit("offset", fmt.Sprint("a whole number from 0 to ", maxOffset), offset)
		}
		req.Offset = int(n)
	}
	if token.String() == "" {
		return nil
	} else if req.Offset > 0 {
		return fieldError("offset", "cannot be combined with pageToken, which has the position; leave it out")
	}
	earlier, ok := parseToken(r, token.Str)
	if !ok {
		return plan.Misfit("pageToken", "the nextPageToken of a list of "+r.Name, token)
	}
	if !continues(r, earlier, req.Fields) { // the shopper has chosen another filter, so the list starts again
		note(&req.ignored, "pageToken")
		return nil
	}
	req.earlier, req.Offset = earlier, len(earlier.items)
	return nil
}

// LacksItems reports whether a request has no items although they are the only source.
func LacksItems(r *plan.Ranker, text string) bool {
	return len(r.Sources) == 1 && r.Sources[0].Name == spec.RequestSource && gjson.Get(text, "items").Type == gjson.Null
}

func readItems(r *plan.Ranker, text string) (keys []string, _ *plan.FieldError) {
	items := gjson.Get(text, "items")
	isSource := spec.Index(r.Sources, spec.RequestSource) >= 0
	switch {
	case LacksItems(r, text):
		return nil, fieldError("items", "is missing; %s ranks only the caller's items", r.Name)
	case items.Type == gjson.Null || !isSource && r.Request.ReadsMember("items"):
		return nil, nil
	case !isSource:
		return nil, fieldError("items", "would be ignored; add request to the from of %s", r.Name)
	case !items.IsArray():
		return nil, plan.Misfit("items", "an array of keys", items)
	}
	elements := items.Array()
	if len(elements) > spec.MaxCandidates {
		return nil, fieldError("items", "has %d keys; at most %d are allowed", len(elements), spec.MaxCandidates)
	}
	for i, element := range elements {
		key := r.ReadItem(element)
		if key == "" {
			return nil, plan.Misfit(fmt.Sprintf("items[%d]", i), "a key of "+r.Each, element)
		}
		keys = append(keys, key)
	}
	return keys, nil
}

func fieldError(field, format string, args ...any) *plan.FieldError {
	return &plan.FieldError{Field: field, Reason: fmt.Sprintf(format, args...)}
}
