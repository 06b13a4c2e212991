package entitykind

import (
	"cmp"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A key that receives very many updates reports itself to its app. Owners then send those updates to combiners, which
// pass them on in batches of bounded size. The key's own work then no longer grows with the rate of events.
const (
	// becomesHot and staysHot are updates per second.
	becomesHot, staysHot = 5000, 1000

	flushAfter = 100 * time.Millisecond

	// flushBytes of updates are sent at once, which bounds the size of a turn.
	flushBytes = 256 << 10
)

func countRate(t *grains.Turn, s *pb.Entity, updates, limit uint32) {
	now := t.Now().UnixMicro()
	if now-s.RateStart >= time.Second.Microseconds() {
		s.RateStart, s.RateCount = now, 0
	}
	if s.RateCount += updates; s.RateCount >= limit && now-s.HotSince >= registrykind.HotFor.Microseconds()/2 {
		s.HotSince = now
		t.Send(app.RegistryRef(t.Key()).String(), &pb.ReportHot{Hash: app.KeyHash(t.Key())})
	}
}

// Combiner batches the updates of an app's hot keys.
var Combiner = grains.Kind[*pb.Combiner]{
	Name: app.CombinerKind, Version: 1, Doc: "Collects the updates of an app's hot keys.",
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
	return layoutAfter(grains.Other[*pb.App](r, app.RegistryRef(r.Key())).State, e.Key, pendingOf(s, e.Key).GetLayout(),
		r.Now())
}

func collect(t *grains.Turn, s *pb.Combiner, e *pb.Delivery, v *pb.NewLayout) error {
	c := pendingOf(s, e.Key)
	if c == nil {
		if len(s.Pending) >= 2*registrykind.MaxHotKeys {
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
		t.Send(app.EntityGrain(c.Key), &pb.Combined{Series: c.Series, Updates: c.Updates})
	}
	s.Pending, s.Bytes = nil, 0
}
