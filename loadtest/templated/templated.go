// Package templated generates the events of a load test from a text/template that renders one CloudEvent as JSON.
// The same template and seed yield the same events, except for the functions run and now.
package templated

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"

	"github.com/granary-dev/granary/client/cloudevents"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// maxGrains bounds the grain names kept for the ledger. Later grains get events, but are not verified.
	maxGrains = 1_000_000
	// untracked marks the number of such a grain.
	untracked = 1 << 31
)

// Event is a generated event with its position in the feed and the number of its grain.
type Event struct {
	*granaryv1.Event
	seq   uint64
	owner uint32
}

// Feed is an endless source of events. It is not safe for concurrent use.
type Feed struct {
	text *Template
	// opening replaces the first brace. It adds the attributes that a CloudEvent requires and the template omits.
	opening string
	numbers map[string]uint32
	grains  []string
}

// New parses a template and renders trial events. The name appears in errors; run is the value of the function run.
func New(name, text, run string, seed uint64) (*Feed, error) {
	t, err := Parse(name, text, run, seed)
	if err != nil {
		return nil, err
	}
	f := &Feed{text: t, numbers: map[string]uint32{}}
	return f, t.Try(func() error {
		_, err := f.render()
		return err
	})
}

// Driver returns the feed for [driver.Run]. Events get the run's source, and their position as the id.
func (f *Feed) Driver() driver.Feed[Event] {
	return driver.Feed[Event]{
		Next:  f.Next,
		Owner: func(e Event) uint32 { return e.owner },
		Note:  func(e Event) ledger.Note { return ledger.NoteEvent(e.owner, e.seq) },
		Events: func(source string, some []Event) []*granaryv1.Event {
			events := make([]*granaryv1.Event, len(some))
			for i, e := range some {
				e.Source, e.Id = source, strconv.FormatUint(e.seq, 10)
				events[i] = e.Event
			}
			return events
		},
	}
}

// Next returns the next event.
func (f *Feed) Next() (Event, error) {
	event, err := f.render()
	if err != nil {
		return Event{}, err
	}
	owner, known := f.numbers[event.GetGrain()]
	switch {
	case known:
	case len(f.grains) < maxGrains:
		owner = uint32(len(f.grains))
		f.numbers[event.GetGrain()], f.grains = owner, append(f.grains, event.GetGrain())
	default:
		owner = untracked | crc32.ChecksumIEEE([]byte(event.GetGrain()))
	}
	return Event{event, f.text.values.seq, owner}, nil
}

// Grain returns the name of a numbered grain, or "" if the name was not kept.
func (f *Feed) Grain(number uint32) string {
	if number >= untracked {
		return ""
	}
	return f.grains[number]
}

func (f *Feed) render() (*granaryv1.Event, error) {
	rendered, err := f.text.Render()
	if err != nil {
		return nil, err
	}
	decode := func() (*granaryv1.Event, error) {
		return cloudevents.Decode(bytes.Replace(rendered, []byte("{"), []byte(f.opening), 1))
	}
	event, err := decode()
	if err != nil {
		// This is the first event, one with other attributes than the last, or a mistake.
		if err = f.chooseOpening(rendered); err == nil {
			event, err = decode()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: event %d: %w", f.text.template.Name(), f.text.values.seq, err)
	}
	return event, nil
}

func (f *Feed) chooseOpening(rendered []byte) error {
	var attributes map[string]json.RawMessage
	err := json.Unmarshal(rendered, &attributes)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := rendered[:syntax.Offset]
		line := bytes.TrimSpace(before[bytes.LastIndexByte(before, '\n')+1:])
		return fmt.Errorf("invalid JSON in line %d of the output, at `%s`: %w",
			1+bytes.Count(before, []byte("\n")), bytes.ToValidUTF8(line[max(0, len(line)-60):], nil), err)
	}
	if err != nil || len(attributes) == 0 {
		return errors.New("want one JSON object with subject, type and data")
	}
	f.opening = "{"
	for _, name := range []string{"specversion", "id", "source"} {
		if attributes[name] == nil {
			f.opening += `"` + name + `":"1.0",`
		}
	}
	return nil
}
