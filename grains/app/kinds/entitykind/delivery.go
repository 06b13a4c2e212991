package entitykind

import (
	"iter"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// way is how samples reach an entity. The values are journaled.
type way byte

const (
	direct way = iota
	// toHotKey goes through a combiner.
	toHotKey
	// toExisting must not create the entity.
	toExisting
	// toHolder has the event's token, because the entity's leader may hold the samples already.
	toHolder
)

// delivery is what another entity takes from an event, as [pb.Routing] packs it.
type delivery struct {
	way        way
	key        []byte
	samples    []byte
	bornBefore int64 // only with toExisting
}

func (d delivery) append(data []byte) []byte {
	data = append(data, byte(d.way))
	data = protowire.AppendBytes(data, d.key)
	data = protowire.AppendBytes(data, d.samples)
	if d.way == toExisting {
		data = protowire.AppendVarint(data, uint64(d.bornBefore))
	}
	return data
}

// deliveries reverses [delivery.append]. It may panic on other bytes.
func deliveries(data []byte) iter.Seq[delivery] {
	return func(yield func(delivery) bool) {
		for len(data) > 0 {
			d, n := delivery{way: way(data[0])}, 0
			d.key, n = protowire.ConsumeBytes(data[1:])
			data = data[1:][n:]
			d.samples, n = protowire.ConsumeBytes(data)
			data = data[n:]
			if d.way == toExisting {
				born, n := protowire.ConsumeVarint(data)
				d.bornBefore, data = int64(born), data[n:]
			}
			if !yield(d) {
				return
			}
		}
	}
}

// EditDeliveries returns those of a [pb.Routing] with the samples that a function gives them, if it keeps them.
func EditDeliveries(data []byte, edit func(key string, samples []byte) (_ []byte, keep bool)) (edited []byte) {
	for d := range deliveries(data) {
		var keep bool
		if d.samples, keep = edit(string(d.key), d.samples); keep {
			edited = d.append(edited)
		}
	}
	return edited
}

var updates = sync.Pool{New: func() any { return &pb.Update{} }}

// newUpdate returns an empty update, which the caller puts back into updates.
func newUpdate() *pb.Update {
	u := updates.Get().(*pb.Update)
	*u = pb.Update{Samples: u.Samples[:0]}
	return u
}

func (d delivery) send(t *grains.Turn, token uint64) {
	update := newUpdate()
	defer updates.Put(update)
	update.Samples = append(update.Samples, d.samples...)
	switch d.way {
	case toHotKey:
		t.Send(app.CombinerKind+"/"+app.CombinerKey(t.Key()), &pb.Delivery{Key: string(d.key), Update: update})
		return
	case toExisting:
		update.OnlyExisting, update.BornBefore = true, d.bornBefore
	case toHolder:
		update.Token = token
	case direct:
	}
	t.Send(app.EntityKind+"/"+string(d.key), update)
}
