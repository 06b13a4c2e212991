package erase

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/write/source"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// maxBrokenBytes bound a message that is searched for a key although it is no valid JSON, which limits its depth.
const maxBrokenBytes = 16 << 10

// feedReader finds the events in messages as the app's feeds do, and decides which are erased whole.
type feedReader struct {
	*survey
	scrubber *scrub.Scrubber
	labels   map[string][]*plan.Reference
	// erasedJSON has the texts of [pb.Scope.Events].
	erasedJSON map[string]bool
}

// newFeedReader returns [scrub.Topic.Events].
func (s *survey) newFeedReader(scrubber *scrub.Scrubber, feeds []*messagingv1.Subscription,
) (_ func(*messagingv1.Message) []scrub.Event, err error) {
	r := &feedReader{survey: s, scrubber: scrubber, labels: s.references.Labels(), erasedJSON: map[string]bool{}}
	for _, event := range s.scope.Events {
		_, text, _ := strings.Cut(event, "\x00")
		r.erasedJSON[text] = true
	}
	payloads := make([]func(*messagingv1.Message) string, len(feeds))
	for i, feed := range feeds {
		if payloads[i], err = broker.FeedReader(feed); err != nil {
			return nil, err
		}
	}
	return func(m *messagingv1.Message) (events []scrub.Event) {
		for i, feed := range feeds {
			for _, part := range r.partsOf(feed, m, payloads[i](m)) {
				if len(part.Events) == 0 {
					events = append(events, scrub.Event{Path: part.Path, JSON: part.JSON})
				}
				for _, event := range part.Events {
					events = append(events, r.judge(scrub.Event{Path: part.Path, Type: event, JSON: part.JSON}))
				}
			}
		}
		return events
	}, nil
}

func (r *feedReader) partsOf(feed *messagingv1.Subscription, m *messagingv1.Message, text string) []source.Part {
	sink := feed.GetKind()
	switch {
	case text == "" || len(text) > maxBrokenBytes && !json.Valid([]byte(charset.TrimMark(text))):
		return nil
	case sink.Source == "":
		return []source.Part{{JSON: text, Events: []string{sink.Type}}}
	}
	parts := source.Parts(r.app, sink.Source, []byte(text), m.Headers)
	isRouted := func(p source.Part) bool { return len(p.Events) > 0 }
	if !broker.IsDeadLetterOf(feed, m) || slices.ContainsFunc(parts, isRouted) || !gjson.Parse(text).IsArray() {
		return parts
	}
	// This dead letter has only what the app would store of each event, without the types.
	var types []string
	for _, route := range spec.Find(r.app.Newest().Spec.Sources, sink.Source).GetRoutes() {
		types = appendNew(types, route.Events...)
	}
	parts = nil
	for i, element := range gjson.Parse(text).Array() {
		parts = append(parts, source.Part{Path: []string{strconv.Itoa(i)}, JSON: element.Raw, Events: types})
	}
	return parts
}

// judge treats an event as the erasure would if the app had stored it.
func (r *feedReader) judge(e scrub.Event) scrub.Event {
	declared := r.app.Event(e.Type)
	if declared == nil {
		e.Whole = slices.ContainsFunc(r.scrubber.Match(e.Type, e.JSON), (*pb.KeyRule).GetWhole)
		return e
	}
	event := &pb.Event{Type: e.Type, Json: e.JSON}
	keys, ids := r.app.EveryKey(event), plan.ReadKeys(r.labels[e.Type], e.JSON)
	e.Whole = r.isOwned(declared, e.JSON) || r.erasedJSON[e.JSON] || r.erasedJSON[plan.OnlyDeclared(e.JSON, declared)] ||
		slices.ContainsFunc(ids, r.isErasedID)
	if !e.Whole && !(r.isPerson && r.namesOthers(&eventlog.Event{Event: event})) {
		e.Whole = slices.ContainsFunc(r.scrubber.Match(e.Type, e.JSON), (*pb.KeyRule).GetWhole) ||
			r.isPerson && slices.ContainsFunc(keys, r.isDeleted)
	}
	if len(keys)+len(ids) > 0 {
		fields := make([]int, len(declared.Fields))
		for i := range fields {
			fields[i] = i
		}
		e.Fields = declared.PathsOf(fields)
	}
	return e
}

func (r *feedReader) isDeleted(key string) bool {
	return r.erased[key] || r.scrubber.Deletes(app.EntityKind, key)
}

// isErasedID reports whether a label names an erased event.
func (r *feedReader) isErasedID(id string) bool {
	_, found := slices.BinarySearch(r.scope.Texts, id)
	return found && id != r.clientKey()
}

// isOwned reports whether a deleted key would store an event.
func (r *feedReader) isOwned(declared *plan.Event, text string) bool {
	row := declared.Read(text)
	for _, owners := range r.app.Active.Owners {
		for _, role := range owners.Entities {
			if target := declared.Target(role); owners.Event == declared.Name && target != nil && target.GrainKey(row) != "" {
				return r.isDeleted(target.GrainKey(row))
			}
		}
	}
	return false
}

// readMessages adds the texts that only the key's messages have, such as undeclared members, because a view may have
// copied them.
func (s *survey) readMessages(ctx context.Context) error {
	f, err := s.findFlows(ctx)
	if err != nil || len(f.feeds) == 0 || !slices.ContainsFunc(slices.Collect(maps.Values(f.topics)), isComputed) {
		return err
	}
	scrubber, err := s.newScrubber(f)
	if err != nil {
		return err
	}
	texts, run := map[string]bool{}, s.newSearch()
	run.Grains, run.Needles = f.topicGrains(f.feedsApp, queue.TopicKind), scrubber.Needles()
	err = s.eachText(ctx, scrubber, run, true, func(text string) {
		if len(text) >= minText && !s.values[text] && len(texts) < maxNeedles {
			texts[text] = true
		}
	})
	if err != nil {
		return err
	}
	others := &search.Search{Caller: run.Caller, Grains: run.Grains, Needles: needlesOf(texts)}
	err = s.eachText(ctx, scrubber, others, false, func(text string) {
		if texts[text] {
			delete(texts, text)
			others.Needles = needlesOf(texts)
		}
	})
	maps.Copy(s.values, texts)
	return err
}

func isComputed(t *flowTopic) bool { return t.computed }

func needlesOf(texts map[string]bool) (needles [][]byte) {
	for _, text := range slices.Sorted(maps.Keys(texts)) {
		for _, spelling := range scrub.Spellings(text) {
			needles = append(needles, []byte(spelling))
		}
	}
	return needles
}

// eachText visits the strings of those events in topics that are erased whole, or else of the others.
func (s *survey) eachText(ctx context.Context, scrubber *scrub.Scrubber, run *search.Search, whole bool,
	visit func(string),
) error {
	return s.eachRecord(ctx, run, func(records []entry.Placed) error {
		r := &records[0]
		prefix, _, _ := strings.Cut(string(r.Key), "/")
		messages, err := published.Selector{Kind: queue.TopicKind}.Messages(0, r.Index, &r.Record)
		for _, m := range messages {
			for _, event := range scrubber.Topics[prefix+"/"].Events(m) {
				scrub.EachValue(event.JSON, func(_ []string, value gjson.Result) {
					if value.Type == gjson.String && event.Whole == whole && event.Type != "" {
						visit(strings.Clone(scrub.Spelling(value)))
					}
				})
			}
		}
		return err
	})
}
