package source

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/apps/write/source/signature"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// maxPlainID is the longest id that is kept readable.
	maxPlainID = 128
	// maxFilteredBytes bounds the work of where, which may read the envelope again for each item.
	maxFilteredBytes = 64 << 20
	maxFaultBytes    = 100
)

// item is one element of a delivery.
type item struct {
	// kind is the sender's type.
	kind string
	// One of these is set: the events of its route, the outcome of an item without events, or the error of where.
	events  []string
	skipped string
	fault   error
}

func malformed(format string, args ...any) error {
	return answer.Invalid(answer.MalformedRequest, "body", format, args...)
}

// unpack takes the id of a subscription's message, or "".
func (s *Source) unpack(body []byte, headers map[string]string, messageID string) (*Delivery, error) {
	headers = lowerNames(headers)
	deliveryID := cmp.Or(headers[idempotencyKey], messageID)
	envelope, elements, err := s.elements(body)
	if err != nil {
		return nil, err
	}
	if s.Where != "" && len(envelope)*len(elements) > maxFilteredBytes {
		return nil, answer.Invalid(answer.RequestTooLarge, "body",
			"where would read the %d bytes around %s for each of %d items; send smaller batches",
			len(envelope), s.Each, len(elements))
	}
	d, selects, merged := &Delivery{source: s}, s.filter.Within(envelope), s.underEitherName(headers)
	// Some batches mix typed items with others. Anywhere else, acknowledging those would hide a wrong path.
	mixed := s.Each != "" && len(s.By.GetPaths()) > 0
	for i, element := range elements {
		if messageID != "" && element.Raw == published.ErasedItem {
			continue
		}
		kind := ""
		if element.IsObject() {
			kind = locate(s.By, element, merged)
		} else if !mixed {
			return nil, malformed("item %d is not a JSON object", i)
		}
		if s.By != nil && kind == "" && !mixed {
			return nil, malformed("item %d has no type at %s; correct by, or add each if this is a batch", i,
				spec.DescribeLocator(s.By))
		}
		routed := s.route(kind, element, selects)
		d.items = append(d.items, routed)
		for _, event := range routed.events {
			e := ordered.Event{Type: event, JSON: s.scheme.WithoutSignature(element, spec.Find(s.events, event)),
				FallbackID: s.idOf(element, i, merged, deliveryID), Sender: s.scheme}
			if name := s.Id.GetHeader(); name != "" && merged[name] != headers[name] { // 0.6.0 knew only one name
				e.FormerID = s.idOf(element, i, headers, deliveryID)
			}
			d.events = append(d.events, e)
		}
	}
	if len(d.events) > registry.MaxRequestEvents {
		return nil, ingest.TooManyEvents()
	}
	return d, nil
}

// route tests only the items of a routed type, because others may lack the members that where reads.
func (s *Source) route(kind string, element gjson.Result, selects func(string) (bool, error)) item {
	events := spec.Find(s.Routes, kind).GetEvents()
	if len(events) == 0 {
		return item{kind: kind, skipped: ignored}
	}
	selected, err := selects(element.Raw)
	switch {
	case err != nil: // acknowledging it would let a misspelt member drop every event
		return item{kind: kind, fault: fmt.Errorf("the source's where failed: %s; correct it, or test the member with has()",
			excerpt.Message(excerpt.Redact(err.Error()), maxFaultBytes))}
	case !selected:
		return item{kind: kind, skipped: filtered}
	}
	return item{kind: kind, events: events}
}

// underEitherName returns the headers that the source reads, whichever of their names the sender has used.
func (s *Source) underEitherName(headers map[string]string) map[string]string {
	merged := map[string]string{}
	for _, name := range s.Headers() {
		merged[name] = cmp.Or(headers[name], headers[s.scheme.OtherName(name)])
	}
	return merged
}

// elements also returns the JSON around the array that each names, if the source has that key.
func (s *Source) elements(body []byte) (envelope string, elements []gjson.Result, _ error) {
	body = bytes.Trim(charset.TrimMark(body), " \t\r\n")
	if len(body) > intake.MaxBytes {
		return "", nil, answer.Invalid(answer.RequestTooLarge, "body", "exceeds the limit of %d bytes", intake.MaxBytes)
	}
	if !json.Valid(body) { // unlike gjson, it limits the depth
		return "", nil, malformed("is not valid JSON; a source takes one object or array, and no form or XML")
	}
	batch := gjson.ParseBytes(body)
	if s.Each != "" {
		whole := batch
		batch, _ = signature.Member(whole, spec.Steps(s.Each)...)
		if !batch.IsArray() {
			return "", nil, malformed("want one array at %s, which each names", s.Each)
		}
		envelope = signature.Replace(whole, batch, "null")
	}
	if !batch.IsArray() {
		return "", []gjson.Result{batch}, nil
	}
	for _, element := range batch.ForEach {
		if len(elements) == registry.MaxRequestEvents {
			return "", nil, ingest.TooManyEvents()
		}
		elements = append(elements, element)
	}
	return envelope, elements, nil
}

// idOf returns what deduplicates an item's events that have no id of their own, or "".
func (s *Source) idOf(element gjson.Result, index int, headers map[string]string, deliveryID string) string {
	id, position := locate(s.Id, element, headers), "/"+strconv.Itoa(index)
	switch {
	case id != "" && s.Id.Header != "":
		id += position
	case id != "":
	case s.Verify != "":
		id = digest(s.scheme.SignedText(element))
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
