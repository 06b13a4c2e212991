package erase

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/messaging/broker"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

// flows is where messaging has an app's data: in the topics that feed it, and in all that subscriptions and views have
// made of those and of its streams. A topic stays there after its subscription or view is deleted.
type flows struct {
	// topics are by name. Some may not exist.
	topics map[string]*flowTopic
	// feeds deliver to the app. subscriptions has the names of all that read its data, and views the running ones.
	feeds         []*messagingv1.Subscription
	subscriptions []string
	views         []*viewv1.Definition
	// existing is the registry's list.
	existing []*messagingv1.Topic
}

type flowTopic struct {
	// feeds read its messages, or the originals of its dead letters.
	feeds []*messagingv1.Subscription
	// computed and columns are as in [scrub.Topic].
	computed bool
	columns  []string
}

func (s *survey) findFlows(ctx context.Context) (*flows, error) {
	f := &flows{topics: map[string]*flowTopic{}}
	if s.Broker == nil || !s.Broker.Available() {
		return f, nil
	}
	registry, err := s.Broker.Registry(ctx)
	if err != nil || registry.LastId == 0 {
		return f, err
	}
	f.existing = registry.Topics
	subscriptions, err := s.Broker.AllSubscriptions(ctx)
	if err != nil {
		return nil, err
	}
	views, err := s.Broker.AllViews(ctx)
	if err != nil {
		return nil, err
	}
	for _, feed := range subscriptions {
		if broker.AppOf(feed) == s.name && s.entity != nil { // no event has the key of an actor
			f.feeds = append(f.feeds, feed)
			fed := &flowTopic{feeds: []*messagingv1.Subscription{feed}}
			f.add(feed.Stream, fed)
			f.add(feed.Stream+".dead", fed) // what a Kafka source could not decode
		}
	}
	for grown := true; grown; {
		grown = false
		for _, reader := range subscriptions {
			grown = s.followSubscription(f, reader) || grown
		}
		for _, view := range views {
			grown = s.followView(f, view) || grown
		}
	}
	return f, nil
}

// add reports whether it has learned anything about a topic.
func (f *flows) add(name string, from *flowTopic) bool {
	t, known := f.topics[name]
	if !known {
		t = &flowTopic{}
		f.topics[name] = t
	}
	before := *t
	for _, feed := range from.feeds {
		if !slices.Contains(t.feeds, feed) {
			t.feeds = append(t.feeds, feed)
		}
	}
	t.computed, t.columns = t.computed || from.computed, appendNew(t.columns, from.columns...)
	return !known || t.computed != before.computed || len(t.feeds)+len(t.columns) > len(before.feeds)+len(before.columns)
}

// sourceOf returns nil for a topic or stream without the app's data.
func (s *survey) sourceOf(f *flows, name string) *flowTopic {
	stream, prefix := broker.SplitStream(name)
	if f.topics[name] == nil && app.IsStream(stream) && (prefix == "" || prefix == s.name+"/") {
		return &flowTopic{}
	}
	return f.topics[name]
}

func (s *survey) followSubscription(f *flows, reader *messagingv1.Subscription) (grown bool) {
	from := s.sourceOf(f, reader.Stream)
	if from == nil {
		return false
	}
	f.subscriptions = appendNew(f.subscriptions, reader.Name)
	if reader.DeadLetterTopic != "" {
		return f.add(reader.DeadLetterTopic, from)
	}
	return f.add(broker.DeadLetterName(reader.Name, reader.Stream), from)
}

func (s *survey) followView(f *flows, view *viewv1.Definition) (grown bool) {
	names, reads := slices.Clone(s.scope.Names), false
	for _, table := range view.Tables {
		from := s.sourceOf(f, table.Source)
		if from != nil {
			names = appendNew(names, from.columns...)
		}
		reads = reads || from != nil || s.isAppTable(table)
	}
	if !reads {
		return false
	}
	if view.Id != 0 && !slices.Contains(f.views, view) {
		f.views = append(f.views, view)
	}
	grown = f.add(view.Name, &flowTopic{computed: true, columns: aliasesOf(view.Query.GetSql(), names)})
	if from := f.topics[view.Input.GetName()]; from != nil {
		grown = f.add(broker.DeadLetterName(view.Name, view.Input.Name), from) || grown
	}
	return grown
}

// isAppTable takes a source such as decisions:APP/EVENT.
func (s *survey) isAppTable(table *sqlv1.Table) bool {
	_, item, _ := strings.Cut(table.Source, ":")
	return strings.HasPrefix(item, s.name+"/")
}

// aliasesOf returns some names with those that a statement gives them, as in user AS key or data ->> 'user' AS u.
func aliasesOf(statement string, names []string) []string {
	for _, name := range slices.Clone(names) {
		alias := regexp.MustCompile(`(?i)\b` + regexp.QuoteMeta(name) + `["']?\s+AS\s+"?(\w+)`)
		for _, match := range alias.FindAllStringSubmatch(statement, -1) {
			names = appendNew(names, match[1])
		}
	}
	return names
}

// newScrubber returns one that can read the topics.
func (s *survey) newScrubber(f *flows) (*scrub.Scrubber, error) {
	scrubber := scrub.New(s.scope, s.Grains.Catalog)
	scrubber.Topics = map[string]*scrub.Topic{}
	for _, topic := range f.existing {
		t := f.topics[topic.Name]
		if t == nil {
			continue
		}
		events, err := s.newFeedReader(scrubber, t.feeds)
		if err != nil {
			return nil, err
		}
		scrubber.Topics[broker.KeyPrefix(topic)] = &scrub.Topic{Name: topic.Name, Events: events, Computed: t.computed,
			Columns: t.columns}
	}
	return scrubber, nil
}

// topicGrains returns the prefixes of the grains of some topics, for each of some kinds.
func (f *flows) topicGrains(selects func(name string) bool, kinds ...string) (grains []string) {
	for _, topic := range f.existing {
		for _, kind := range kinds {
			if f.topics[topic.Name] != nil && selects(topic.Name) {
				grains = append(grains, kind+"/"+broker.KeyPrefix(topic))
			}
		}
	}
	return grains
}

// feedsApp reports whether a subscription delivers a topic to the app.
func (f *flows) feedsApp(name string) bool {
	return slices.ContainsFunc(f.feeds, func(feed *messagingv1.Subscription) bool { return feed.Stream == name })
}

// readerGrains returns the grains of the subscriptions and views.
func (f *flows) readerGrains() (grains []string) {
	for _, name := range f.subscriptions {
		grains = append(grains, queue.SubscriptionKind+"/"+name)
	}
	for _, view := range f.views {
		grains = append(grains, queue.ViewGrain(view))
	}
	return grains
}
