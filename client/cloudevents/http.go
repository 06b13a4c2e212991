package cloudevents

import (
	"bytes"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/internal/charset"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Media types of the HTTP binding.
const (
	structuredType = "application/cloudevents+json"
	batchedType    = "application/cloudevents-batch+json"
)

// headerPrefix marks the attributes of an event in binary mode.
const headerPrefix = "Ce-"

// FromHTTP reads the events of an HTTP request, in the mode that its Content-Type tells (HTTP binding 1.0, section 3):
// structured, one event as JSON; batched, an array of them; or binary, where attributes are headers and the body is the
// data. batched tells which. A batch of more than most events is refused. Errors are of type [*Error]; in a batch, fields
// begin with the event's place: "[3].subject". The events do not alias the body. Outside binary mode, ce- headers
// are copies of what the body says (section 3.2.3) and are ignored.
func FromHTTP(header http.Header, body []byte, most int) (events []*granaryv1.Event, batched bool, err error) {
	decoded, batched, err := mode{}.fromHTTP(header, body, most)
	for _, d := range decoded {
		events = append(events, d.event)
	}
	return events, batched, err
}

func (m mode) fromHTTP(header http.Header, body []byte, most int) (events []*decoder, batched bool, err error) {
	contentType, err := single(header, "Content-Type")
	if err != nil {
		return nil, false, err
	}
	media, params, parsed := mime.ParseMediaType(contentType)
	if parsed != nil && !strings.HasPrefix(strings.ToLower(contentType), "application/cloudevents") {
		media, params = "", nil // binary mode: it says what the data is, or is wrong there
	} else if parsed != nil {
		return nil, false, wrong("Content-Type", "%q is not a media type", clip(contentType))
	}
	if media == structuredType || media == batchedType {
		if !utf8Charset(params) {
			return nil, false, wrong("Content-Type", "charset %q is not supported; use utf-8", clip(params["charset"]))
		}
		body = charset.TrimMark(body)
	}
	switch {
	case media == structuredType:
		if jsontext.Value(body).Kind() == '[' {
			return nil, false, wrong("Content-Type", "is %s, but the body is an array; use %s", media, batchedType)
		}
		return one(m.decode(body))
	case media == batchedType:
		events, err = m.decodeBatch(body, most)
		return events, true, err
	case strings.HasPrefix(media, "application/cloudevents"):
		return nil, false, wrong("Content-Type", "%q is not a supported event format; use %s or %s", clip(media),
			structuredType, batchedType)
	}
	return one(m.decodeBinary(header, contentType, body))
}

func one(d *decoder, err error) (events []*decoder, batched bool, _ error) {
	if err != nil {
		return nil, false, err
	}
	return []*decoder{d}, false, nil
}

// single is the value of a header that may be given once.
func single(header http.Header, name string) (string, error) {
	switch values := header.Values(name); len(values) {
	case 0:
		return "", nil
	case 1:
		return values[0], nil
	}
	return "", wrong(name, "appears more than once")
}

// decodeBatch reads an array of events.
func (m mode) decodeBatch(body []byte, most int) (events []*decoder, err error) {
	s := m.scanner(body, "")
	s.outer++
	if err := s.open('[', "an array of events"); err != nil {
		return nil, err
	}
	err = s.items(']', func() error {
		if len(events) == most {
			return wrong("", "the batch has more than %d events; split it", most)
		}
		d, err := s.event()
		if err == nil {
			err = d.finish()
		}
		if err != nil {
			return inBatch(err, len(events))
		}
		events = append(events, d)
		return nil
	})
	if err == nil {
		err = s.end("")
	}
	if err != nil {
		return nil, err
	}
	return events, nil
}

// inBatch names the event in an error about one of its attributes.
func inBatch(err error, index int) error {
	bad, ok := err.(*Error) //nolint:errorlint // made here, never wrapped
	place := fmt.Sprintf("[%d]", index)
	if !ok || strings.HasPrefix(bad.Field, place) {
		return err
	}
	in := *bad
	in.Field = strings.TrimSuffix(place+"."+bad.Field, ".")
	return &in
}

// decodeBinary reads an event whose attributes are headers and whose data is the body.
func (m mode) decodeBinary(header http.Header, contentType string, body []byte) (*decoder, error) {
	if len(body) > MaxLine {
		return nil, wrong("data", "exceeds %d bytes", MaxLine)
	}
	d := m.decoder()
	d.contentType = contentType
	names := make([]string, 0, len(header))
	for name := range header {
		if strings.HasPrefix(name, headerPrefix) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, wrong("Content-Type", "is %q and the request has no ce- headers; use %s, %s, or binary mode",
			clip(contentType), structuredType, batchedType)
	}
	slices.Sort(names) // of two errors always the same is told
	for _, name := range names {
		attribute := strings.ToLower(strings.TrimPrefix(name, headerPrefix))
		text, err := single(header, name)
		if err == nil {
			text, err = headerText(attribute, text)
		}
		if err == nil {
			err = d.binaryAttribute(attribute, text)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(body) == 0 && !isProtobuf(contentType) {
		return d, d.finish() // an event without data
	}
	switch {
	case m.verbatim && contentType != "" && !isJSON(contentType):
		return nil, wrong("Content-Type", "%q is not supported; use \"application/json\"", clip(contentType))
	case isProtobuf(contentType):
		d.event.Payload = &granaryv1.Event_Protobuf{Protobuf: slices.Clone(body)}
		return d, d.finishAttributes()
	case contentType == "" || isJSON(contentType):
		body = charset.TrimMark(body)
		v, err := m.scanner(body, "data").single()
		if err != nil {
			return nil, err
		}
		d.data, d.dataText, d.contentType = v, bytes.TrimSpace(body), ""
		return d, d.finish()
	}
	return nil, wrong("Content-Type", "%q is not supported; use \"application/json\" or \"application/protobuf\"",
		clip(contentType))
}

// binaryAttribute takes an attribute that came as a header.
func (d *decoder) binaryAttribute(name, text string) error {
	switch name {
	case "datacontenttype":
		return wrong("ce-"+name, "is not allowed in binary mode; use the Content-Type header")
	case "data", "data_base64":
		return wrong("ce-"+name, "is not allowed in binary mode; send the data as the body")
	}
	return d.take(name, structpb.NewStringValue(text))
}

// headerText is the text that stands in a header: in quotes or not, and with what HTTP does not carry as %XX of its UTF-8.
func headerText(name, value string) (string, error) {
	if n := len(value); n >= 2 && value[0] == '"' && value[n-1] == '"' {
		var b strings.Builder
		for i := 1; i < n-1; i++ {
			if value[i] == '\\' && i+1 < n-1 {
				i++
			}
			b.WriteByte(value[i])
		}
		value = b.String()
	}
	text, err := url.PathUnescape(value)
	if err != nil {
		return "",
			wrong("ce-"+name, "has a %% that is not followed by two hexadecimal digits; write a literal %% as %%25")
	}
	if !utf8.ValidString(text) {
		return "", wrong("ce-"+name, "is not valid UTF-8 after percent-decoding")
	}
	return text, nil
}
