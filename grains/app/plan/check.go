package plan

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of an event.
const (
	// MaxEventBytes bounds what is stored. Without store: all, MaxSentBytes bounds what is sent.
	MaxEventBytes = 64 << 10
	MaxSentBytes  = 4 << 20
	MaxIDBytes    = 256
	// MaxAhead is how far in the future an event time may be.
	MaxAhead = 5 * time.Minute
)

// CheckObject refuses a text that no version of an app would accept.
func CheckObject(text string) *FieldError {
	switch {
	case len(text) > MaxSentBytes:
		return fieldError("", "the event has %d bytes; at most %d are allowed", len(text), MaxSentBytes)
	case !utf8.ValidString(text):
		return fieldError("", "the event is not UTF-8")
	case len(text) > MaxEventBytes && !json.Valid([]byte(text)), !gjson.Valid(text): // gjson does not limit the depth
		return fieldError("", "the event is not valid JSON")
	case !gjson.Parse(text).IsObject():
		return fieldError("", "the event must be a JSON object")
	}
	return nil
}

// CheckStored is [CheckObject], and also bounds what is stored of a text. A routing version keeps its fields too.
func (e *Event) CheckStored(text string, routing *Event) *FieldError {
	if len(text) > MaxEventBytes && !e.StoreDeclared {
		return fieldError("", "the event has %d bytes; at most %d are allowed; without store: all, only the members "+
			"that its fields read count", len(text), MaxEventBytes)
	}
	if fault := CheckObject(text); fault != nil || len(text) <= MaxEventBytes {
		return fault
	}
	if n := len(OnlyDeclared(text, e, routing)); n > MaxEventBytes {
		return fieldError("", "the event's declared members have %d bytes; at most %d are allowed", n, MaxEventBytes)
	}
	return nil
}

// Check reads a new event strictly.
func (e *Event) Check(text string, now time.Time) (Row, *FieldError) {
	return e.check(text, now, false)
}

// CheckRedacted is [Event.Check] for an event from which an erasure may have removed required fields.
func (e *Event) CheckRedacted(text string, now time.Time) (Row, *FieldError) {
	return e.check(text, now, true)
}

func (e *Event) check(text string, now time.Time, redacted bool) (Row, *FieldError) {
	if fault := e.CheckStored(text, e); fault != nil {
		return nil, fault
	}
	object := gjson.Parse(text)
	row, fault := e.read(nil, object, strict)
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
	for _, field := range e.idFields() {
		if id := row[field]; id != nil && !ValidID(KeyText(id)) {
			return nil, fieldError(e.Fields[field].Name, "an id must be at most %d bytes without control characters", MaxIDBytes)
		}
	}
	for _, s := range e.Gives {
		if id := row[s.field]; e.Implicit && (id == nil || id == "") {
			return nil, fieldError(e.Fields[s.field].Name, "is missing; give the id of the %s", s.Event)
		} else if e.Implicit && s.item >= 0 && row[s.item] == nil {
			return nil, fieldError(spec.LabelItemField, "is missing; give the key of the item that was shown")
		} else if e.Implicit && spec.Index(e.file.Rank, s.Event) >= 0 && object.Get(spec.LabelItemField).Type != gjson.Null {
			return nil, fieldError(spec.LabelItemField, "%s is a label of the whole list; leave out the item", s.Name)
		}
	}
	if e.Implicit && row[e.fields[spec.LabelValueField]] == nil {
		if fault := e.checkDefaultValue(text); fault != nil {
			return nil, fault
		}
	}
	if fault := e.checkEnvelope(object, row); fault != nil {
		return nil, fault
	}
	if fault := e.checkPresence(object, row); fault != nil && !redacted {
		return nil, fault
	}
	var buffer keyBuffer
	for _, t := range e.Targets {
		if key := t.appendRawKey(buffer[:0], row); !isValidKey(key) {
			return nil, fieldError(e.Fields[t.KeyFields[0]].Name, "%v", t.checkKey(string(key)))
		}
	}
	if fault := e.checkElements(row); fault != nil {
		return nil, fault
	}
	if fault := e.checkConditions(row, now); fault != nil {
		return nil, fault
	}
	if fault := e.checkLines(row, now); fault != nil {
		return nil, fault
	}
	if fault := e.checkListeners(row); fault != nil {
		return nil, fault
	}
	return row, nil
}

// checkDefaultValue lets a label default to true only if no other member could be its value, as in {"fraud": false}.
func (e *Event) checkDefaultValue(text string) (fault *FieldError) {
	gjson.Parse(text).ForEach(func(key, _ gjson.Result) bool {
		if key.Str == spec.LabelValueField {
			fault = fieldError(spec.LabelValueField, "want true or false, got null")
		} else if spec.Index(e.Fields, key.Str) < 0 {
			fault = fieldError(spec.LabelValueField, "is missing; give true or false, because the member %q is not read",
				excerpt.Of(key.Str))
		}
		return fault == nil
	})
	return fault
}

// checkPresence refuses an event that would be decided on nulls, because it is not in the form that the file expects.
func (e *Event) checkPresence(object gjson.Result, row Row) *FieldError {
	if fault := e.checkChangeRecord(object); fault != nil {
		return fault
	}
	if e.Delists(row) {
		return e.checkDelisting(row)
	}
	if e.isEmpty(row) && !e.isAnonymous(object) {
		var paths []string
		for _, f := range spec.ReadFields(e.EventSpec) {
			paths = append(paths, spec.JoinPath(spec.Paths(f)[0]))
		}
		return fieldError("", "the event has no value for any field of %s (%s); check the names of its members, or give "+
			"each field its path with from", e.Name, excerpt.Of(strings.Join(paths, ", ")))
	}
	for i, f := range e.Fields {
		if f.Required && row[i] == nil {
			return absent(f)
		}
	}
	return nil
}

// absent is the fault of a required field without a value.
func absent(f *appv1.Field) *FieldError {
	lack := strings.TrimSpace(strings.Join(f.From, " or ") + " has no value")
	if f.RequiredBy == "" {
		return fieldError(f.Name, "is required, but %s", lack)
	}
	return fieldError(f.Name, "is required because the rule %s reads it, but %s; check the member's name, or declare "+
		"the field with required: false", f.RequiredBy, lack)
}

// CheckLive refuses a checked event that is not history, if it would get around a limit.
func (e *Event) CheckLive(row Row) *FieldError {
	if e.file.Defaults > 0 && e.Time(row, 1) == 0 && slices.ContainsFunc(e.Targets, (*Target).HasGuard) {
		return fieldError(e.EventSpec.Time, "is 0, which usually means unset; leave it out to use the time of arrival")
	}
	for i, f := range e.Fields {
		if f.SummedBy == "" && f.Members == nil {
			continue
		}
		if fault := checkSign(f, row[i]); fault != nil {
			return fault
		}
	}
	return nil
}

func checkSign(f *appv1.Field, value any) (fault *FieldError) {
	switch v := value.(type) {
	case []any:
		for _, element := range v {
			fault = cmp.Or(fault, checkSign(f, element))
		}
	case map[string]any:
		for _, member := range f.Members {
			fault = cmp.Or(fault, checkSign(member, v[member.Name]))
		}
	default:
		if f.SummedBy != "" && InputOf(v, nil) < 0 {
			fault = fieldError(f.Name, "is negative, which would lower the sum that the rule %s reads; send a refund as a "+
				"label, or declare the field with signed: true", f.SummedBy)
		}
	}
	return fault
}

func (e *Event) isEmpty(row Row) bool {
	for i, value := range row {
		if value != nil && e.IsRead(i) {
			return false
		}
	}
	return true
}

// checkChangeRecord refuses a Debezium record whose row no field reads, even if one reads ts_ms or the like.
func (e *Event) checkChangeRecord(object gjson.Result) *FieldError {
	if !strings.Contains(object.Raw, `"after"`) {
		return nil
	}
	record, prefix := object, []string{}
	if payload := object.Get("payload"); payload.IsObject() && object.Get("schema").Exists() {
		record, prefix = payload, []string{"payload"}
	}
	after := record.Get("after")
	if !after.Exists() || record.Get("op").Type != gjson.String || !record.Get("source").IsObject() {
		return nil
	}
	rowPath := append(slices.Clip(prefix), "after")
	switch {
	case e.reads(append(slices.Clip(prefix), "before")):
		return nil
	case !e.reads(rowPath):
		return fieldError("", "the event is a Debezium change record; read its row with from, as in %s: {type: %s, "+
			"from: %s.%[1]s}, or unwrap it with the ExtractNewRecordState transform",
			e.Fields[0].Name, spec.TypeName(e.Fields[0].Type), spec.JoinPath(rowPath))
	case !after.IsObject():
		return fieldError("", "the event is a Debezium change record without a new row, such as a deletion; "+
			"filter those out, for example with skipped.operations")
	}
	return nil
}

// ReadsMember reports whether the path of a field starts with a member.
func (e *Event) ReadsMember(name string) bool { return e.reads([]string{name}) }

// reads reports whether the path of a field leads through a member.
func (e *Event) reads(path []string) bool {
	return slices.ContainsFunc(e.members, func(m *member) bool {
		for i := 0; m != nil && i < len(path); i++ {
			m = m.children[path[i]]
		}
		return m != nil
	})
}

// CheckDecidable refuses an event that a pending version has accepted, if this version would decide on it without any
// of its fields, or without a required one.
func (e *Event) CheckDecidable(text string, row Row) *FieldError {
	if e.Decider == nil {
		return nil
	}
	fault := e.checkPresence(gjson.Parse(text), row)
	if fault != nil {
		fault.Reason += " (the earlier version decides until the backfill has ended)"
	}
	return fault
}
