package app

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A key that receives very many updates reports itself to its app. Owners then send those updates to combiners, which
// pass them on in batches of bounded size. The key's own work then no longer grows with the rate of events.
const (
	// Combiners is the number of an app's combiners.
	Combiners = 64
	// becomesHot and staysHot are updates per second.
	becomesHot, staysHot = 5000, 1000
	// hotFor is how long a report lasts.
	hotFor     = 2 * time.Minute
	maxHotKeys = 64
	flushAfter = 100 * time.Millisecond

	// flushBytes of updates are sent at once, which bounds the size of a turn.
	flushBytes = 256 << 10
)

func countRate(t *grains.Turn, s *pb.Entity, updates, limit uint32) {
	now := t.Now().UnixMicro()
	if now-s.RateStart >= time.Second.Microseconds() {
		s.RateStart, s.RateCount = now, 0
	}
	if s.RateCount += updates; s.RateCount >= limit && now-s.HotSince >= hotFor.Microseconds()/2 {
		s.HotSince = now
		t.Send(appRef(t.Key()).String(), &pb.ReportHot{Hash: KeyHash(t.Key())})
	}
}

func reportHot(t *grains.Turn, s *pb.App, e *pb.ReportHot) error {
	now := t.Now().UnixMicro()
	s.Hot = slices.DeleteFunc(s.Hot, func(k *pb.HotKey) bool {
		return k.Hash == e.Hash || now-k.Reported > hotFor.Microseconds()
	})
	s.Hot = append(s.Hot[max(0, len(s.Hot)-maxHotKeys+1):], &pb.HotKey{Hash: e.Hash, Reported: now})
	return nil
}

func isHot(s *pb.App, key string, now time.Time) bool {
	if len(s.Hot) == 0 {
		return false
	}
	hash := KeyHash(key)
	return slices.ContainsFunc(s.Hot, func(k *pb.HotKey) bool {
		return k.Hash == hash && now.UnixMicro()-k.Reported < hotFor.Microseconds()
	})
}

// MayBeHot reports whether a copy of an app may still route a key to combiners. Its report may have ended, and a full
// list may have evicted it.
func MayBeHot(s *pb.App, key string) bool {
	hash := KeyHash(key)
	return len(s.Hot) >= maxHotKeys || slices.ContainsFunc(s.Hot, func(k *pb.HotKey) bool { return k.Hash == hash })
}

// MayCombine reports whether updates may be waiting in an app's combiners.
func MayCombine(s *pb.App, now time.Time) bool {
	return len(s.Hot) > 0 && now.UnixMicro()-s.Hot[len(s.Hot)-1].Reported < 2*hotFor.Microseconds()
}

// CombinerGrain returns one of an app's combiners.
func CombinerGrain(app string, n int) string { return CombinerKind + "/" + app + "/" + strconv.Itoa(n) }

// CombinerKey is the same for all events of an owner, which keeps their order.
func CombinerKey(owner string) string {
	return appRef(owner).Key + "/" + strconv.Itoa(int(KeyHash(owner)%Combiners))
}

var combiner = grains.Kind[*pb.Combiner]{
	Name: CombinerKind, Version: 1, Doc: "Collects the updates of an app's hot keys.",
	Handlers: grains.Handlers[*pb.Combiner]{
		grains.OnRead(readApp[*pb.Delivery], combinerLayout, collect), grains.On(flush),
	},
}

func pendingOf(s *pb.Combiner, key string) *pb.Combined {
	if i := slices.IndexFunc(s.Pending, func(c *pb.Combined) bool { return c.Key == key }); i >= 0 {
		return s.Pending[i]
	}
	return nil
}

func combinerLayout(r *grains.Reader, s *pb.Combiner, e *pb.Delivery) (*pb.NewLayout, error) {
	return layoutAfter(grains.Other[*pb.App](r, appRef(r.Key())).State, e.Key, pendingOf(s, e.Key).GetLayout(),
		r.Now())
}

func collect(t *grains.Turn, s *pb.Combiner, e *pb.Delivery, v *pb.NewLayout) error {
	c := pendingOf(s, e.Key)
	if c == nil {
		if len(s.Pending) >= 2*maxHotKeys {
			sendPending(t, s)
		}
		if len(s.Pending) == 0 {
			t.After(flushAfter, &pb.Flush{})
		}
		c = &pb.Combined{Key: e.Key}
		s.Pending = append(s.Pending, c)
	}
	c.Updates, c.Layout = c.Updates+1, cmp.Or(aggregate.SharedLayout(v.Layout), c.Layout)
	aggregate.Set{Series: &c.Series, Layout: c.Layout, Collecting: true}.Apply(e.Update)
	if s.Bytes += uint32(len(e.Update.GetSamples())); s.Bytes >= flushBytes {
		sendPending(t, s)
	}
	return nil
}

func flush(t *grains.Turn, s *pb.Combiner, _ *pb.Flush) error {
	sendPending(t, s)
	return nil
}

func sendPending(t *grains.Turn, s *pb.Combiner) {
	for _, c := range s.Pending {
		t.Send(EntityGrain(c.Key), &pb.Combined{Series: c.Series, Updates: c.Updates})
	}
	s.Pending, s.Bytes = nil, 0
}
