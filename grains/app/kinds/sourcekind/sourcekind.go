// Package sourcekind has the kind that keeps the secrets and counts of an app's sources, and its latest feeds.
package sourcekind

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of one source.
const (
	MaxSecrets      = 2
	maxSourceCounts = 256
)

const maxFeeds = 10

// Kind has the sources of one app. The secrets are not in the app's grain, because its history outlives the app.
var Kind = grains.Kind[*pb.Sources]{
	Name: app.SourcesKind, Version: 1, Doc: "The secrets and counts of an app's sources, and its latest feeds.",
	Handlers: grains.Handlers[*pb.Sources]{grains.On(setSecrets), grains.On(reportSource), grains.On(reportFeed)},
}

func sourceNamed(s *pb.Sources, name string) *pb.Source {
	if spec.Index(s.Sources, name) < 0 {
		s.Sources = append(s.Sources, &pb.Source{Name: name})
	}
	return spec.Find(s.Sources, name)
}

func setSecrets(t *grains.Turn, s *pb.Sources, e *pb.SetSecrets) error {
	if _, sent := t.Sender(); sent { // a kind might send to an address that a client chose
		return grains.Reject("secrets can be changed only through SourceService")
	}
	source, secrets := sourceNamed(s, e.Source), slices.Clone(e.Secrets)
	for _, previous := range source.Secrets {
		if e.KeepPrevious && len(secrets) < MaxSecrets && !slices.Contains(secrets, previous) {
			secrets = append(secrets, previous)
		}
	}
	source.Secrets = secrets
	s.Sources = slices.DeleteFunc(s.Sources, func(s *pb.Source) bool { return !slices.Contains(e.Declared, s.Name) })
	t.Reply(&appv1.SetSourceSecretsResponse{Secrets: uint32(len(secrets))})
	return nil
}

func reportSource(t *grains.Turn, s *pb.Sources, e *pb.SourceReport) error {
	source := sourceNamed(s, e.Source)
	for _, c := range e.Counts {
		AddSourceCount(&source.Counts, c).LastTime = timestamppb.New(t.Now())
	}
	return nil
}

func reportFeed(t *grains.Turn, s *pb.Sources, e *pb.FeedReport) error {
	if e.Feed == nil {
		return grains.Reject("feed is missing")
	}
	feed := proto.CloneOf(e.Feed)
	feed.Time = timestamppb.New(t.Now())
	earlier := slices.DeleteFunc(s.Feeds, func(f *appv1.Feed) bool {
		return f.Event == feed.Event && f.ImportId == feed.ImportId
	})
	s.Feeds = slices.Insert(earlier[:min(len(earlier), maxFeeds-1)], 0, feed)
	return nil
}

// AddSourceCount adds to the count with the same type and outcome, and returns that. Senders choose the types, so once
// the list is full, new ones share the empty type.
func AddSourceCount(counts *[]*appv1.SourceCount, c *appv1.SourceCount) *appv1.SourceCount {
	added := &appv1.SourceCount{Type: c.Type, Outcome: c.Outcome}
	same := func(other *appv1.SourceCount) bool { return other.Type == added.Type && other.Outcome == added.Outcome }
	if len(*counts) >= maxSourceCounts && !slices.ContainsFunc(*counts, same) {
		added.Type = ""
	}
	if i := slices.IndexFunc(*counts, same); i >= 0 {
		added = (*counts)[i]
	} else {
		*counts = append(*counts, added)
	}
	added.Count += c.Count
	return added
}
