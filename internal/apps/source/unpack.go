package source

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/internal/apps/ingest"
	"github.com/granary-dev/granary/internal/apps/ordered"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/apps/source/signature"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxPlainID is the longest id that is kept readable.
const maxPlainID = 128

// item is one element of a delivery.
type item struct {
	// kind is the sender's type, and events are those of its route, if it has one.
	kind   string
	events []string
}

func malformed(format string, args ...any) error {
	return answer.Invalid(answer.MalformedRequest, "body", format, args...)
}

// unpack takes the id of a subscription's message, or "".
func (s *Source) unpack(body []byte, headers map[string]string, messageID string) (*Delivery, error) {
	headers = lowerNames(headers)
	deliveryID := cmp.Or(headers[idempotencyKey], messageID)
	elements, err := s.elements(body)
	if err != nil {
		return nil, err
	}
	d := &Delivery{source: s}
	// Some batches mix typed items with others. Anywhere else, acknowledging those would hide a wrong path.
	mixed := s.Each != "" && len(s.By.GetPaths()) > 0
	for i, element := range elements {
		kind := ""
		if element.IsObject() {
			kind = locate(s.By, element, headers)
		} else if !mixed {
			return nil, malformed("item %d is not a JSON object", i)
		}
		if s.By != nil && kind == "" && !mixed {
			return nil, malformed("item %d has no type at %s; correct by, or add each if this is a batch", i,
				spec.DescribeLocator(s.By))
		}
		events := spec.Find(s.Routes, kind).GetEvents()
		d.items = append(d.items, item{kind, events})
		for _, event := range events {
			id := s.idOf(element, i, headers, deliveryID)
			d.events = append(d.events, ordered.Event{Type: event, JSON: element.Raw, FallbackID: id, OfSource: true})
		}
	}
	if len(d.events) > registry.MaxRequestEvents {
		return nil, ingest.TooManyEvents()
	}
	return d, nil
}

func (s *Source) elements(body []byte) (elements []gjson.Result, _ error) {
	body = bytes.Trim(bytes.TrimPrefix(body, []byte("\ufeff")), " \t\r\n")
	if len(body) > intake.MaxBytes {
		return nil, answer.Invalid(answer.RequestTooLarge, "body", "exceeds the limit of %d bytes", intake.MaxBytes)
	}
	if !json.Valid(body) { // unlike gjson, it limits the depth
		return nil, malformed("is not valid JSON; a source takes one object or array, and no form or XML")
	}
	batch := gjson.ParseBytes(body)
	if s.Each != "" {
		batch, _ = signature.Member(batch, spec.Steps(s.Each)...)
		if !batch.IsArray() {
			return nil, malformed("want one array at %s, which each names", s.Each)
		}
	}
	if !batch.IsArray() {
		return []gjson.Result{batch}, nil
	}
	for _, element := range batch.ForEach {
		if len(elements) == registry.MaxRequestEvents {
			return nil, ingest.TooManyEvents()
		}
		elements = append(elements, element)
	}
	return elements, nil
}

// idOf returns what deduplicates an item's events that have no id of their own, or "".
func (s *Source) idOf(element gjson.Result, index int, headers map[string]string, deliveryID string) string {
	id, position := locate(s.Id, element, headers), "/"+strconv.Itoa(index)
	switch {
	case id != "" && s.Id.Header != "":
		id += position
	case id != "":
	case s.Verify != "":
		signed, _ := signature.SignedText(s.Verify, element) // only an unverified message can be ambiguous
		id = digest(cmp.Or(signed, element.Raw))
	case deliveryID != "":
		id = deliveryID + position
	case s.Id != nil: // a wrong path must not turn off deduplication
		id = digest(element.Raw)
	default:
		return ""
	}
	if !intake.Plain(id, maxPlainID) {
		id = digest(id)
	}
	return s.Name + "/" + id
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// locate returns the text of a scalar, or "". The locator may be nil.
func locate(l *appv1.Locator, element gjson.Result, headers map[string]string) string {
	if l.GetHeader() != "" {
		return headers[l.Header]
	}
	for _, path := range l.GetPaths() {
		value, _ := signature.Member(element, spec.Steps(path)...) // an ambiguous member has no value
		if value.Type != gjson.JSON && value.String() != "" {
			return value.String()
		}
	}
	return ""
}

// lowerNames returns headers with their names in lower case. Of two spellings, the one that sorts last counts.
func lowerNames(headers map[string]string) map[string]string {
	lower := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		lower[strings.ToLower(name)] = headers[name]
	}
	return lower
}
