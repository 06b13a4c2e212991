package plan

import (
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/internal/base/excerpt"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of an event.
const (
	MaxEventBytes = 64 << 10
	MaxIDBytes    = 256
	// MaxAhead is how far in the future an event time may be.
	MaxAhead = 5 * time.Minute
)

// Check reads a new event strictly.
func (e *Event) Check(text string, now time.Time) (Row, *FieldError) {
	switch {
	case len(text) > MaxEventBytes:
		return nil, fieldError("", "the event has %d bytes; at most %d are allowed", len(text), MaxEventBytes)
	case !utf8.ValidString(text):
		return nil, fieldError("", "the event is not UTF-8")
	case !gjson.Valid(text):
		return nil, fieldError("", "the event is not valid JSON")
	case !gjson.Parse(text).IsObject():
		return nil, fieldError("", "the event must be a JSON object")
	}
	row, fault := e.read(text, true)
	if fault != nil {
		return nil, fault
	}
	if at := e.Time(row, 1); at < 0 {
		return nil, fieldError(e.EventSpec.Time, "is before 1970")
	} else if at > now.Add(MaxAhead).UnixMicro() {
		return nil, fieldError(e.EventSpec.Time, "is more than %v in the future; check the sender's clock and time zone",
			MaxAhead)
	}
	if !ValidID(e.ID(row)) {
		return nil, fieldError(e.Id, "an id must be at most %d bytes without control characters", MaxIDBytes)
	}
	for _, s := range e.Gives {
		if id := row[s.field]; id != nil && !ValidID(keyText(id)) {
			return nil, fieldError(e.Fields[s.field].Name, "an id must be at most %d bytes without control characters",
				MaxIDBytes)
		} else if e.Implicit && (id == nil || id == "") {
			return nil, fieldError(e.Fields[s.field].Name, "is missing; give the id of the %s", s.Event)
		}
	}
	if e.Implicit && row[e.fields[spec.LabelValueField]] == nil {
		if fault := checkDefaultValue(text); fault != nil {
			return nil, fault
		}
	}
	for _, t := range e.Targets {
		if key := t.rawKey(row); key != "" {
			if err := t.checkKey(key); err != nil {
				return nil, fieldError(t.Key[0].Name, "%v", err)
			}
		}
	}
	return row, nil
}

// checkDefaultValue lets a label default to true only if no other member could be its value, as in {"fraud": false}.
func checkDefaultValue(text string) (fault *FieldError) {
	gjson.Parse(text).ForEach(func(key, _ gjson.Result) bool {
		if key.Str == spec.LabelValueField {
			fault = fieldError(spec.LabelValueField, "want true or false, got null")
		} else if key.Str != spec.LabelIDField && key.Str != spec.LabelTimeField {
			fault = fieldError(spec.LabelValueField, "is missing; give true or false, because the member %q is not read",
				excerpt.Of(key.Str))
		}
		return fault == nil
	})
	return fault
}

// Read reads a stored event, which an earlier version may have checked. A value that does not convert is absent.
func (e *Event) Read(text string) Row {
	row, _ := e.read(text, false)
	if at := e.Time(row, 1); at < 0 {
		row[e.time] = nil
	}
	return row
}

func (e *Event) read(text string, strict bool) (row Row, fault *FieldError) {
	row = make(Row, len(e.Fields))
	gjson.Parse(text).ForEach(func(key, member gjson.Result) bool {
		i, ok := e.fields[key.Str]
		if !ok || member.Type == gjson.Null {
			return true
		}
		f := e.Fields[i]
		value := convert(member, f.Type, strict)
		if strict && value == nil {
			fault = fieldError(f.Name, "want %s, got %s", wanted[f.Type], excerpt.Of(member.Raw))
		} else if strict && row[i] != nil {
			fault = fieldError(f.Name, "appears twice")
		}
		row[i] = value
		return fault == nil
	})
	return row, fault
}

var wanted = map[appv1.Type]string{
	appv1.Type_TYPE_STRING: "a string",
	appv1.Type_TYPE_INT:    "a 64-bit integer",
	appv1.Type_TYPE_DOUBLE: "a finite number",
	appv1.Type_TYPE_BOOL:   "true or false",
	appv1.Type_TYPE_TIME:   `a time such as "2026-03-01T12:00:00Z", or Unix seconds`,
}

// convert returns nil for a value of another type. An integer may always be a string, as JavaScript needs.
func convert(member gjson.Result, to appv1.Type, strict bool) any {
	isString, isNumber := member.Type == gjson.String, member.Type == gjson.Number
	text := member.Raw
	if isString {
		text = member.Str
	}
	switch {
	case member.Type == gjson.JSON:
	case to == appv1.Type_TYPE_STRING && (isString || !strict):
		return text
	case to == appv1.Type_TYPE_INT:
		return parseInt(text)
	case to == appv1.Type_TYPE_DOUBLE && (isNumber || !strict):
		if f, err := strconv.ParseFloat(text, 64); err == nil && !math.IsInf(f, 0) && !math.IsNaN(f) {
			return f
		}
	case to == appv1.Type_TYPE_BOOL && (member.IsBool() || !strict):
		if b, err := strconv.ParseBool(text); err == nil {
			return b
		}
	case to == appv1.Type_TYPE_TIME && isNumber:
		if t, ok := unixSeconds(text); ok {
			return t
		}
	case to == appv1.Type_TYPE_TIME && isString:
		if t, ok := ParseTime(text); ok {
			return t
		}
	}
	return nil
}

func parseInt(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	} else if f, err := strconv.ParseFloat(text, 64); err == nil && f == math.Trunc(f) && math.Abs(f) < 1<<53 {
		return int64(f)
	}
	return nil
}

var timeLayouts = []string{
	time.RFC3339, "2006-01-02T15:04:05", "2006-01-02 15:04:05Z07:00", time.DateTime, time.DateOnly,
}

// ParseTime reads RFC 3339, where the zone defaults to UTC, or Unix seconds.
func ParseTime(text string) (time.Time, bool) {
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			t = t.UTC().Truncate(time.Microsecond)
			return t, t.Year() >= 1 && t.Year() <= 9999
		}
	}
	t, ok := unixSeconds(text)
	return t, ok && t.Unix() >= 1e8 // a shorter number is more likely a date, such as 20260301
}

// unixSeconds refuses milliseconds by their size.
func unixSeconds(text string) (time.Time, bool) {
	seconds, err := strconv.ParseFloat(text, 64)
	return time.UnixMicro(int64(math.Round(seconds * 1e6))).UTC(), err == nil && math.Abs(seconds) < 1e10
}
