package dataset

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// The hash of a row goes into the import log, so it must never change. It covers the converted value of each field and
// the kept columns, as if the app had neither an edition nor a from. Adding those thus keeps the hash.

// chooseHashed decides under which name each field's column counts.
func (a *appParser) chooseHashed(t *tabular.Table) {
	var counted []*tabular.Column
	for _, f := range a.fields {
		if f.Type == appv1.Type_TYPE_LIST && !t.IsJSON() && !t.Given(f.Name) { // the cell counts with its spacing
			continue
		}
		pathless := a.wanted(f)
		pathless.Paths = nil
		found := t.Find(pathless)
		if len(f.From) == 0 || t.Given(f.Name) || found != nil && found.Is(f.column) {
			f.hashedByName = true
			counted = append(counted, f.column)
		}
	}
	for _, f := range a.fields {
		inKeptMember := t.IsJSON() && len(t.Path(f.column)) > 1
		if !inKeptMember && !slices.ContainsFunc(counted, f.column.Is) {
			a.hashedAsKept = append(a.hashedAsKept, t.Parts(f.column)...)
			counted = append(counted, f.column)
		}
	}
}

// content hashes the members that parse has collected.
func (a *appParser) content(r *tabular.Row) (sum int64) {
	for _, c := range a.hashedAsKept {
		a.hashed = append(a.hashed, tabular.Member{Name: c.Name, JSON: r.Hashed(c, r.JSON(c))})
	}
	for _, m := range a.hashed {
		if value := gjson.Parse(m.JSON); value.Type != gjson.Null && m.JSON != `""` {
			a.buffer = append(append(a.buffer[:0], tabular.Normalize(m.Name)...), '=')
			a.buffer = appendUntyped(a.buffer, value)
			sum += int64(xxhash.Sum64(a.buffer))
		}
	}
	return sum
}

// appendUntyped gives a number, a bool or a time the same form as the text from which a later version would read it.
func appendUntyped(b []byte, value gjson.Result) []byte {
	text := value.Raw
	if value.Type == gjson.String {
		text = value.Str
	}
	if yes, err := strconv.ParseBool(text); err == nil {
		return strconv.AppendBool(b, yes)
	} else if len(text) >= len(time.DateOnly) && text[4] == '-' {
		if at, ok := plan.ParseTime(text); ok {
			return at.AppendFormat(b, time.RFC3339Nano)
		}
	} else if strings.Contains(text, ".") && strings.Trim(text, "-.0123456789") == "" {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
		if text == "0" || text == "1" {
			return strconv.AppendBool(b, text == "1")
		}
	}
	return append(b, text...)
}
