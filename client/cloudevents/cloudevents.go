// Package cloudevents turns CloudEvents 1.0, as JSON one a line or as HTTP carries them, into the events of Granary's API.
//
// Here live the mapping of attributes to fields ([Decode]), the reader of lines ([Reader]) and
// the three modes of the HTTP binding ([FromHTTP]).
// Here never live connections, retries or knowledge of kinds: whether a grain exists and whether its payload fits is
// for the gateway to say. The command line and the gateway share the package.
//
// Invariant: what [Decode] accepts is well-formed JSON that says each thing once, and every value in the event is
// exactly what the line said. What cannot be kept exactly (a big integer, a lone surrogate, a second "id") is refused
// with the field's name, never rounded, replaced or dropped.
//
// # Mapping
//
//	specversion      must be "1.0"
//	id, source       Event.id, Event.source
//	type             Event.type
//	subject          Event.grain, as kind/key
//	time             Event.time, RFC 3339; a leap second becomes the last instant before it
//	data             Event.json, an object; an empty one if data is null or left out
//	data_base64      Event.protobuf; with a JSON content type, Event.json
//	datacontenttype  tells how to read the data: JSON if left out beside data, protobuf if left out beside data_base64
//	others           Event.headers; true, 7 and null become "true", "7" and nothing
package cloudevents

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"mime"
	"strconv"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/excerpt"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// MaxLine is the longest line, in bytes. It is the most that one call of the API may carry.
const MaxLine = 4 << 20

// maxField bounds the path in an error, which is made of names from the input.
const maxField = 160

// Error says what is wrong with an event, and where.
type Error struct {
	// Line of the event, from 1; 0 if it was not read from lines.
	Line int
	// Field that is wrong, as "subject" or "data.items[3].price"; empty if the line as a whole is.
	Field string
	// Problem in words, with what is wanted instead.
	Problem string
}

func (e *Error) Error() string {
	var b strings.Builder
	if e.Line > 0 {
		fmt.Fprintf(&b, "line %d: ", e.Line)
	}
	if e.Field != "" {
		b.WriteString(e.Field + ": ")
	}
	b.WriteString(e.Problem)
	return b.String()
}

func wrong(field, format string, args ...any) *Error {
	return &Error{Field: excerpt.Message(field, maxField), Problem: fmt.Sprintf(format, args...)}
}

// Decode reads one event. Its errors are of type [*Error]. The event does not alias line.
func Decode(line []byte) (*granaryv1.Event, error) {
	d, err := mode{}.decode(line)
	if err != nil {
		return nil, err
	}
	return d.event, nil
}

func (m mode) decode(line []byte) (*decoder, error) {
	if len(line) > MaxLine {
		return nil, tooLong
	}
	s := m.scanner(line, "")
	if s.PeekKind() == '[' {
		return nil, wrong("", "the input is an array; write one event per line, for example with: jq -c '.[]'")
	}
	d, err := s.event()
	if err != nil {
		return nil, err
	}
	return d, cmp.Or(s.end("; write one event per line"), d.finish())
}

// event reads the attributes of an event, for [decoder.finish] to check.
func (s *scanner) event() (*decoder, error) {
	if err := s.open('{', "an event as a JSON object"); err != nil {
		return nil, err
	}
	d := s.decoder()
	return d, s.members(func(name string) error { return d.attribute(s, name) })
}

func (m mode) decoder() *decoder { return &decoder{mode: m, event: &granaryv1.Event{}} }

var tooLong = wrong("", "the line exceeds %d bytes; split the data into several events", MaxLine)

// decoder gathers the attributes of one event. They come in any order, so what depends on another waits for finish.
type decoder struct {
	mode
	event       *granaryv1.Event
	version     string
	contentType string
	data        *structpb.Value
	dataText    []byte
	binary      *string
}

// attribute takes the member called name, whose value is next in s.
func (d *decoder) attribute(s *scanner, name string) error {
	start := s.InputOffset()
	v, err := s.value()
	if err != nil {
		return err
	} else if name == "data" {
		d.dataText = bytes.TrimLeft(s.data[start:s.InputOffset()], ": \t\r\n")
	}
	return d.take(name, v)
}

// take stores the value of an attribute.
func (d *decoder) take(name string, v *structpb.Value) error {
	if _, null := v.GetKind().(*structpb.Value_NullValue); null {
		return checkName(name) // null means left out
	}
	switch name {
	case "specversion":
		return setText(name, v, &d.version)
	case "id":
		return setText(name, v, &d.event.Id)
	case "source":
		return setText(name, v, &d.event.Source)
	case "type":
		return setText(name, v, &d.event.Type)
	case "subject":
		return setText(name, v, &d.event.Grain)
	case "datacontenttype":
		return setText(name, v, &d.contentType)
	case "dataschema":
		if k, ok := v.GetKind().(*structpb.Value_StringValue); ok && k.StringValue == "" {
			return wrong(name, "is empty") // only extensions may be
		}
	case "time":
		return d.time(v)
	case "data":
		d.data = v
		return nil
	case "data_base64":
		return d.base64(v)
	}
	return d.header(name, v)
}

// setText stores an attribute that must be a string.
func setText(name string, v *structpb.Value, target *string) (err error) {
	if _, isText := v.GetKind().(*structpb.Value_StringValue); !isText {
		return wrong(name, "must be a string")
	}
	if v.GetStringValue() == "" {
		return wrong(name, "is empty")
	}
	*target, err = attributeText(name, v)
	return err
}

// header keeps an attribute that has no field of its own.
func (d *decoder) header(name string, v *structpb.Value) error {
	if err := checkName(name); err != nil {
		return err
	}
	text, err := attributeText(name, v)
	if err != nil {
		return err
	}
	if d.event.Headers == nil {
		d.event.Headers = map[string]string{}
	}
	d.event.Headers[name] = text
	return nil
}

func (d *decoder) time(v *structpb.Value) error {
	var text string
	if err := setText("time", v, &text); err != nil {
		return err
	}
	t, err := parseTime(text)
	if err != nil {
		return wrong("time", "%q is not an RFC 3339 timestamp, such as \"2026-03-01T12:00:00Z\"", clip(text))
	}
	d.event.Time = timestamppb.New(t)
	if err := d.event.Time.CheckValid(); err != nil {
		return wrong("time", "%q is outside the years 1 to 9999", clip(text))
	}
	return nil
}

// parseTime adds what RFC 3339 allows and package time does not: a lower-case t or z, and leap seconds.
func parseTime(text string) (t time.Time, err error) {
	const seconds = len("2006-01-02T15:04:")
	b := []byte(strings.ToUpper(text))
	leap := len(b) > seconds+2 && string(b[seconds:seconds+2]) == "60"
	if leap {
		copy(b[seconds:], "59")
	}
	if err := t.UnmarshalText(b); err != nil || !leap {
		return t, err
	}
	if hour, minute, _ := t.UTC().Clock(); hour != 23 || minute != 59 {
		return t, errors.New("a leap second must be at the end of a UTC day")
	}
	return t.Truncate(time.Second).Add(time.Second - 1), nil
}

func (d *decoder) base64(v *structpb.Value) error {
	k, ok := v.GetKind().(*structpb.Value_StringValue)
	if !ok {
		return wrong("data_base64", "must be a string")
	}
	d.binary = &k.StringValue
	return nil
}

// finish checks what needs the whole event, and sets the payload.
func (d *decoder) finish() error {
	if err := d.finishAttributes(); err != nil {
		return err
	}
	if d.binary != nil {
		return d.finishBinary()
	}
	return d.finishData()
}

// finishAttributes checks that what every event needs is there.
func (d *decoder) finishAttributes() error {
	switch {
	case d.version == "":
		return wrong("specversion", "is missing; set it to \"1.0\"")
	case d.version != "1.0":
		return wrong("specversion", "%q is not supported; use \"1.0\"", clip(d.version))
	case d.event.Id == "":
		return wrong("id", "is missing; set an id that is unique within the source, so that retries are deduplicated")
	case d.event.Source == "":
		return wrong("source", "is missing; set it to the issuer of the id, such as \"/checkout\"")
	case d.verbatim && d.event.Type == "":
		return wrong("type", "is missing")
	case d.verbatim:
	case d.event.Type == "":
		return wrong("type", "is missing; set it to an event type of the grain's kind (see granary kind show KIND)")
	case d.event.Grain == "":
		return wrong("subject", "is missing; set it to the target grain, as kind/key")
	}
	return nil
}

var errNoObject = wrong("data", "must be an object with the fields of the event")

func (d *decoder) finishData() error {
	if _, null := d.data.GetKind().(*structpb.Value_NullValue); null || d.data == nil {
		if d.verbatim {
			return errNoObject
		}
		d.event.Payload = &granaryv1.Event_Json{Json: &structpb.Struct{}}
		return nil
	}
	if d.contentType != "" && !declaresJSON(d.contentType) {
		return wrong("datacontenttype",
			"%q cannot be used with data; use \"application/json\", or put the bytes in data_base64",
			clip(d.contentType))
	}
	object, ok := d.data.GetKind().(*structpb.Value_StructValue)
	if !ok {
		return errNoObject
	}
	d.event.Payload = &granaryv1.Event_Json{Json: object.StructValue}
	return nil
}

func (d *decoder) finishBinary() error {
	if d.data != nil {
		return wrong("data_base64", "cannot be combined with data; set only one of them")
	}
	raw, err := base64.StdEncoding.Strict().DecodeString(*d.binary)
	if err != nil || strings.ContainsAny(*d.binary, "\r\n") {
		return wrong("data_base64", "is not base64 (RFC 4648, standard alphabet, padded, on one line)")
	}
	switch {
	case d.verbatim && !isJSON(d.contentType):
		return wrong("datacontenttype", "must be \"application/json\"")
	case !d.verbatim && (d.contentType == "" || len(raw) == 0 || isProtobuf(d.contentType)):
		d.event.Payload = &granaryv1.Event_Protobuf{Protobuf: raw}
		return nil
	case isJSON(d.contentType):
		return d.finishBinaryJSON(raw)
	}
	return wrong("datacontenttype", "%q is not supported; use \"application/json\" or \"application/protobuf\"",
		clip(d.contentType))
}

func (d *decoder) finishBinaryJSON(raw []byte) error {
	v, err := d.scanner(raw, "data_base64").single()
	if err != nil {
		return err
	}
	d.binary, d.data, d.dataText = nil, v, bytes.TrimSpace(raw)
	return d.finishData()
}

// checkName refuses what the specification does not allow as the name of an attribute. Most are typing mistakes.
func checkName(name string) error {
	switch name {
	case "":
		return wrong("", "an attribute has an empty name")
	case "data_base64":
		return nil
	}
	for _, r := range name {
		if (r < 'a' || r > 'z') && (r < '0' || r > '9') {
			return wrong(clip(name),
				"is not a valid attribute name (lower-case letters and digits); event fields belong in data")
		}
	}
	return nil
}

// attributeText is the canonical string form of an attribute that is not null.
func attributeText(name string, v *structpb.Value) (text string, err error) {
	switch k := v.GetKind().(type) {
	case *structpb.Value_StringValue:
		text = k.StringValue
	case *structpb.Value_BoolValue:
		text = strconv.FormatBool(k.BoolValue)
	case *structpb.Value_NumberValue:
		n := k.NumberValue
		if n != math.Trunc(n) || n < math.MinInt32 || n > math.MaxInt32 {
			return "", wrong(clip(name), "must be a 32-bit integer; write other numbers as strings")
		}
		text = strconv.FormatInt(int64(n), 10)
	default:
		return "", wrong(clip(name), "must be a string, an integer or a boolean; event fields belong in data")
	}
	for _, r := range text {
		if unicode.IsControl(r) {
			return "", wrong(clip(name), "contains a control character (%U)", r)
		}
	}
	return text, nil
}

// declaresJSON reports whether a media type has the form */json or */*+json, whatever its parameters.
func declaresJSON(contentType string) bool {
	t, _, err := mime.ParseMediaType(contentType)
	return err == nil && (strings.HasSuffix(t, "/json") || strings.HasSuffix(t, "+json"))
}

// isJSON reports whether bytes of this media type are JSON in UTF-8.
func isJSON(contentType string) bool {
	_, params, _ := mime.ParseMediaType(contentType)
	return declaresJSON(contentType) && utf8Charset(params)
}

func isProtobuf(contentType string) bool {
	switch t, _, err := mime.ParseMediaType(contentType); t {
	case "application/protobuf", "application/x-protobuf", "application/proto", "application/vnd.google.protobuf",
		"application/octet-stream":
		return err == nil
	}
	return false
}

func utf8Charset(params map[string]string) bool {
	c, ok := params["charset"]
	return !ok || strings.EqualFold(c, "utf-8") || strings.EqualFold(c, "utf8") || strings.EqualFold(c, "us-ascii")
}

func clip(s string) string { return excerpt.Of(s) }
