package scrub

import (
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/document"
)

// jsonEditor rewrites a JSON text, and keeps the spelling of all that stays.
type jsonEditor struct {
	// removes selects the values that are no object or array. An array gets null for one.
	removes func(path []string, value gjson.Result) bool
	// nulls makes an object get null too, instead of losing the member.
	nulls bool
	// rename may be nil.
	rename func(name string) string
	// replace may be nil. It gets each value first, and returns its new JSON, or "" to leave it to the others.
	replace func(path []string, value gjson.Result) string
}

// edit returns the text itself if nothing changes.
func (j jsonEditor) edit(text string) string {
	edited, changed := j.value(nil, gjson.Parse(text))
	switch {
	case !changed:
		return text
	case edited == "":
		return "null"
	}
	return edited
}

// value returns "" for a removed value.
func (j jsonEditor) value(path []string, v gjson.Result) (raw string, changed bool) {
	if j.replace != nil {
		if raw := j.replace(path, v); raw != "" {
			return raw, raw != v.Raw
		}
	}
	if v.Type != gjson.JSON {
		if v.Type != gjson.Null && j.removes(path, v) {
			return "", true
		}
		return v.Raw, false
	}
	var parts []string
	isArray := v.IsArray()
	v.ForEach(func(key, element gjson.Result) bool {
		step, prefix := strconv.Itoa(len(parts)), ""
		if !isArray {
			step, prefix = key.Str, key.Raw+":"
		}
		if !isArray && j.rename != nil && j.rename(step) != step {
			prefix, changed = document.Quote(j.rename(step))+":", true
		}
		edited, differs := j.value(append(path, step), element)
		if edited == "" && (isArray || j.nulls) {
			edited = "null"
		}
		if changed = changed || differs; edited != "" {
			parts = append(parts, prefix+edited)
		}
		return true
	})
	switch {
	case !changed:
		return v.Raw, false
	case isArray:
		return "[" + strings.Join(parts, ",") + "]", true
	}
	return "{" + strings.Join(parts, ",") + "}", true
}

// EachValue calls visit with each text, number and bool of a JSON text. The path is valid during the call.
func EachValue(text string, visit func(path []string, value gjson.Result)) {
	jsonEditor{removes: func(path []string, value gjson.Result) bool {
		visit(path, value)
		return false
	}}.edit(text)
}

// WithoutTexts returns a JSON text with null for each string that erases selects.
func WithoutTexts(text string, erases func(string) bool) string {
	return jsonEditor{nulls: true, removes: func(_ []string, value gjson.Result) bool {
		return value.Type == gjson.String && erases(value.Str)
	}}.edit(text)
}

// Spelling returns a value as a [pb.KeyMember] has it.
func Spelling(value gjson.Result) string {
	if value.Type == gjson.String {
		return strings.TrimSpace(value.Str)
	}
	return value.Raw
}
