package app

import (
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	tallyBits = 4
	// Tallies is the number of an app's tallies.
	Tallies = 1 << tallyBits

	maxTallyBytes = 4 << 20
	// A tally's records are far smaller than its state, so it is measured and snapshotted rarely.
	tallySnapshotEvery = 8192
)

var tallies = grains.Kind[*pb.Tally]{
	Name: TallyKind, Version: 3, Doc: "Counts a part of an app's decisions.", SnapshotEvery: tallySnapshotEvery,
	Handlers: tallyHandlers(tally.Add),
	Earlier: []grains.Logic[*pb.Tally]{
		{Version: 1, Handlers: tallyHandlers(tally.AddV1)},
		{Version: 2, Handlers: tallyHandlers(tally.AddV2)},
	},

	ExpectedStateBytes: boundedStateBytes,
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

// TallyKey returns the key of one of an app's tallies.
func TallyKey(app string, n int) string { return app + "/" + strconv.Itoa(n) }

// tallyOf uses the bits of the hash that choose a grain's shard, so one shard sends to few tallies, in large batches.
func tallyOf(sender grains.Ref) string {
	var buffer [160]byte
	name := append(append(append(append(buffer[:0], 0), sender.Kind...), 0), sender.Key...)
	return TallyKind + "/" + TallyKey(appRef(sender.Key).Key, int(xxhash.Sum64(name)>>(64-tallyBits)))
}

// countOf has no key, id or value of the event, so a deletion leaves nothing in a tally.
func countOf(event string, at int64, d *appv1.Decision) *pb.Count {
	return &pb.Count{Event: event, Day: at / tally.DayMicros,
		Decision: &appv1.Decision{Outcome: d.Outcome, Rule: d.Rule, Version: d.Version, Scores: d.Scores,
			Shadow: d.Shadow, Matched: d.Matched, Failed: d.Failed, Unavailable: d.Unavailable, Listed: d.Listed,
			Stopped: d.Stopped, Holdout: d.Holdout, Untrained: d.Untrained}}
}

// countMismatch takes the turn of a case.
func countMismatch(t *grains.Turn, label uint32, n int64) {
	_, event, _ := plan.SplitKey(t.Key())
	t.Send(tallyOf(t.Grain()), &pb.Mismatch{Event: event, Label: label, Count: n})
}
