package plan

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxLimit is the most items that a request can ask for.
const MaxLimit = 100

const maxIgnored = 16

// rankMembers are what a request may have beside the event's fields.
var rankMembers = []string{"items", "limit", "offset", "pageToken"}

// isAnonymous reports whether a request for a list has no unknown member. Unlike other events, it then needs no value.
func (e *Event) isAnonymous(object gjson.Result) bool {
	return e.Ranker != nil && len(e.IgnoredMembers(object)) == 0
}

// IgnoredMembers returns the first members of a request that neither a field nor the ranking reads.
func (e *Event) IgnoredMembers(object gjson.Result) (names []string) {
	object.ForEach(func(key, _ gjson.Result) bool {
		if slices.Contains(rankMembers, key.Str) || e.ReadsMember(key.Str) {
			return true
		}
		if name := strings.ToValidUTF8(excerpt.Of(key.Str), "?"); !slices.Contains(names, name) {
			names = append(names, name)
		}
		return len(names) < maxIgnored
	})
	return names
}

// ReadItem returns the key in an element of a request's items, or "" if it is not valid.
func (r *Ranker) ReadItem(element gjson.Result) string {
	values := reader{event: r.Shown, mode: strict}
	value, _ := values.scalar("", r.Item.Key[0].Type, &element)
	if value == nil || r.Item.checkKey(r.Item.Prefix+KeyText(value)) != nil {
		return ""
	}
	return KeyText(value)
}

// ReadInt reads a whole number, which may be written as a string. Unlike [Convert], it does not trim that.
func ReadInt(value gjson.Result) (int64, bool) {
	n, ok := convert(&value, appv1.Type_TYPE_INT).(int64)
	return n, ok
}
