// Package tallykind has the kind that counts an app's decisions, labels and ranked lists, and builds the messages that
// entities and cases send to it. Package tally does the counting.
package tallykind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	maxTallyBytes = 4 << 20
	// A tally's records are far smaller than its state, so it is measured and snapshotted rarely.
	tallySnapshotEvery = 8192
)

// Kind is one of an app's [app.Tallies].
var Kind = grains.Kind[*pb.Tally]{
	Name: app.TallyKind, Version: 3, Doc: "Counts a part of an app's decisions.", SnapshotEvery: tallySnapshotEvery,
	Handlers: tallyHandlers(tally.Add),
	Earlier: []grains.Logic[*pb.Tally]{
		{Version: 1, Handlers: tallyHandlers(tally.AddV1)},
		{Version: 2, Handlers: tallyHandlers(tally.AddV2)},
	},

	ExpectedStateBytes: app.BoundedStateBytes,
}

func tallyHandlers(add func(*pb.Tally, *pb.Count)) grains.Handlers[*pb.Tally] {
	return grains.Handlers[*pb.Tally]{
		grains.On(func(t *grains.Turn, s *pb.Tally, e *pb.Count) error {
			add(s, e)
			if t.Seq()%(tallySnapshotEvery/2) == 0 {
				tally.Shrink(s, maxTallyBytes)
			}
			return nil
		}),
		grains.On(func(_ *grains.Turn, s *pb.Tally, e *pb.Mismatch) error {
			tally.AddMismatch(s, e)
			return nil
		}),
		grains.On(func(_ *grains.Turn, s *pb.Tally, e *pb.ListCount) error {
			tally.AddList(s, e)
			return nil
		}),
	}
}

// CountOf has no key, id or value of the event, so a deletion leaves nothing in a tally.
func CountOf(event string, at int64, d *appv1.Decision) *pb.Count {
	return &pb.Count{Event: event, Day: at / tally.DayMicros,
		Decision: &appv1.Decision{Outcome: d.Outcome, Rule: d.Rule, Version: d.Version, Scores: d.Scores,
			Shadow: d.Shadow, Matched: d.Matched, Failed: d.Failed, Unavailable: d.Unavailable, Listed: d.Listed,
			Stopped: d.Stopped, Holdout: d.Holdout, Untrained: d.Untrained}}
}

// ListCount returns an empty count for the group and variant of a ranked list.
func ListCount(e *pb.Event) *pb.ListCount {
	ranking := e.Ranked.Ranking
	return &pb.ListCount{Event: e.Type, Assignment: e.Ranked.Assignment, Variant: ranking.Variant,
		FirstVersion: ranking.Version, LastVersion: ranking.Version}
}

// SendListCount keeps each group in one tally, so an unavailable tally leaves the rates unbiased.
func SendListCount(t *grains.Turn, count *pb.ListCount) {
	t.Send(app.TallyKind+"/"+app.TallyKey(app.RegistryRef(t.Key()).Key, int(count.Assignment.Group%app.Tallies)), count)
}
