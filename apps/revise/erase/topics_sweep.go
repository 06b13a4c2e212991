package erase

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/broker"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// messageSweep removes the scope from some grains of messaging.
type messageSweep struct {
	*survey
	*flows
	scrubber *scrub.Scrubber
	runs     []*search.Search
	// readers has the grains of the subscriptions and views, which a search selects only by a prefix.
	readers []string
}

// newMessageSweep covers all copies, or only the topics from which the app may still get events.
func (s *survey) newMessageSweep(ctx context.Context, onlyFeeds bool) (_ *messageSweep, err error) {
	m := &messageSweep{survey: s}
	m.flows, err = s.findFlows(ctx)
	if err != nil {
		return nil, err
	}
	m.scrubber, err = s.newScrubber(m.flows)
	if err != nil {
		return nil, err
	}
	selected := m.topicGrains(m.feedsApp, queue.TopicKind)
	if !onlyFeeds {
		m.readers = m.readerGrains()
		selected = append(m.topicGrains(func(string) bool { return true }, queue.TopicKind, queue.ProducerKind), m.readers...)
	}
	m.runs = m.searchesIn(selected)
	return m, nil
}

func (m *messageSweep) searchesIn(selected []string) (runs []*search.Search) {
	if len(selected) == 0 {
		return nil
	}
	for needles := range slices.Chunk(append(m.scrubber.Needles(), m.scrubber.MessageNeedles()...), maxNeedles) {
		runs = append(runs, &search.Search{Caller: m.Grains.Caller, Grains: selected, Needles: needles})
	}
	return runs
}

// sweepFeeds precedes the deletion, so that no waiting message creates the key again.
func (s *survey) sweepFeeds(ctx context.Context) error {
	m, err := s.newMessageSweep(ctx, true)
	if err != nil || len(m.runs) == 0 {
		return err
	}
	if err := s.Barrier.AwaitAll(ctx); err != nil { // producers send their messages
		return err
	}
	return m.repeat(ctx, maxRounds)
}

// sweepMessages follows all other redactions, because subscriptions and views copy the app's streams until then.
func (s *survey) sweepMessages(ctx context.Context) error {
	m, err := s.newMessageSweep(ctx, false)
	if err != nil || len(m.runs) == 0 {
		return err
	}
	if err := m.restartReaders(ctx); err != nil {
		return err
	}
	if err := m.repeat(ctx, maxRounds+len(m.views)); err != nil { // a view may read another
		return err
	}
	return m.checkStreams(ctx)
}

// checkMessages only finds the obstacles.
func (s *survey) checkMessages(ctx context.Context) error {
	m, err := s.newMessageSweep(ctx, false)
	if err != nil {
		return err
	}
	if err := m.pass(ctx, func(*search.Page, [][]entry.Placed) error { return nil }); err != nil {
		return err
	}
	return m.checkStreams(ctx)
}

// repeat continues with the copies that were made during a pass.
func (m *messageSweep) repeat(ctx context.Context, rounds int) error {
	redact := func(page *search.Page, replaced [][]entry.Placed) error { return m.redact(ctx, page, replaced) }
	for round := range rounds {
		before := m.response.Records
		if err := m.pass(ctx, redact); err != nil || round > 0 && before == m.response.Records {
			return err
		}
		if err := m.restartReaders(ctx); err != nil {
			return err
		}
	}
	return nil
}

// pass calls visit with the replacements of each page.
func (m *messageSweep) pass(ctx context.Context, visit func(*search.Page, [][]entry.Placed) error) error {
	for _, run := range m.runs {
		err := m.runSearch(ctx, run, func(page *search.Page) error {
			replaced, err := m.scrubPage(page)
			if err != nil {
				return err
			}
			return visit(page, replaced)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *messageSweep) scrubPage(page *search.Page) (replaced [][]entry.Placed, _ error) {
	for whole := range page.Records() {
		kind := whole[0].Kind
		isReader := kind == queue.SubscriptionKind || kind == queue.ViewKind
		if isReader && !slices.Contains(m.readers, kind+"/"+string(whole[0].Key)) {
			continue
		}
		found, err := m.scrubber.Record(whole)
		if err != nil {
			return nil, err
		}
		for _, topic := range found.Opaque {
			m.addObstacle(fmt.Sprintf("the topic %s has the key or its values in a message that is neither JSON nor text; "+
				"delete the topic, or wait until retention has removed the message", topic))
		}
		if found.Changed {
			replaced = append(replaced, whole)
		}
	}
	return replaced, nil
}

// restartReaders returns once all that the feeds and views have read so far is either stored or dropped.
func (m *messageSweep) restartReaders(ctx context.Context) error {
	for _, feed := range m.feeds {
		if err := m.Broker.RestartFeed(ctx, feed.Name); err != nil {
			return err
		}
	}
	for _, view := range m.views {
		if err := m.Broker.RestartView(ctx, view); err != nil {
			return err
		}
	}
	return m.Barrier.AwaitAll(ctx)
}

// checkStreams names the grains of other kinds and apps that have published events with the key to a feed. Their
// journals are the only copy of those messages.
func (m *messageSweep) checkStreams(ctx context.Context) error {
	for _, feed := range m.feeds {
		from := broker.NewSource(feed.Stream, nil)
		if from.Prefix == m.name+"/" {
			continue
		}
		events, err := m.newFeedReader(m.scrubber, []*messagingv1.Subscription{feed})
		if err != nil {
			return err
		}
		hasKey := func(e scrub.Event) bool { return len(m.scrubber.Match(e.Type, e.JSON)) > 0 }
		for _, run := range m.searchesIn(publishersOf(m.Grains.Catalog, from)) {
			err := m.eachRecord(ctx, run, func(whole []entry.Placed) error {
				messages, err := from.Messages(0, whole[0].Index, &whole[0].Record)
				isOwn := app.IsStream(from.Stream) && strings.HasPrefix(string(whole[0].Key), m.name+"/")
				for _, message := range messages {
					if !isOwn && slices.ContainsFunc(events(message), hasKey) {
						m.addObstacle(fmt.Sprintf("%s has published the key to the stream %s, which feeds the app; "+
							"delete that grain", message.Grain, from.Stream))
					}
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// publishersOf returns the prefixes of the grains that may publish to a stream.
func publishersOf(catalog *grains.Catalog, from broker.Source) (prefixes []string) {
	for _, kind := range catalog.Kinds() {
		if slices.Contains(kind.Streams(), from.Stream) {
			prefixes = append(prefixes, kind.Name+"/"+from.Prefix)
		}
	}
	return prefixes
}
