package catalog

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// world runs grains of all kinds, with sends that arrive once, in order between two grains and in any order otherwise.
type world struct {
	catalog *grains.Catalog
	states  map[grains.Ref]proto.Message
	seqs    map[grains.Ref]uint64
	runner  grains.Runner
	// roads are the sends under way between two grains, and names their names in the order in which they were opened.
	roads map[road][]delivery
	names []road
	turns int
}

type road struct{ from, to grains.Ref }

type delivery struct {
	typ     string
	payload []byte
	at      time.Time
	hops    int
}

func newWorld() *world {
	return &world{
		catalog: Builtin(), states: map[grains.Ref]proto.Message{}, seqs: map[grains.Ref]uint64{}, roads: map[road][]delivery{},
	}
}

func (w *world) turn(rt *rapid.T, from, to grains.Ref, d delivery) {
	w.turns++
	if d.hops > 3 {
		rt.Fatalf("%s gets %s, the %d. send after an event", to, d.typ, d.hops)
	}
	kind, ok := w.catalog.Kind(to.Kind)
	if !ok {
		rt.Fatalf("no kind %q", to.Kind)
	}
	event, ok := kind.Event(d.typ)
	if !ok {
		rt.Fatalf("%s does not take %s", to, d.typ)
	}
	msg, err := event.Decode(d.payload)
	if err != nil {
		rt.Fatal(err)
	}
	if w.states[to] == nil {
		w.states[to] = kind.NewState()
	}
	w.seqs[to]++
	in := grains.Input{Grain: to, Seq: w.seqs[to], Now: d.at.UnixMicro(), EventTime: d.at.UnixNano(), Sender: from}
	out := w.runner.Run(event, in, w.states[to], msg)
	if out.Err != nil {
		rt.Fatalf("%s refuses %s: %v", to, d.typ, out.Err)
	}
	for _, f := range out.Effects {
		r := road{to, f.To}
		if _, open := w.roads[r]; !open {
			w.names = append(w.names, r)
		}
		w.roads[r] = append(w.roads[r], delivery{f.Type, slices.Clone(f.Payload), d.at, d.hops + 1})
	}
}

// deliver takes one send from some road; false when none is under way.
func (w *world) deliver(rt *rapid.T) bool {
	busy := slices.DeleteFunc(slices.Clone(w.names), func(r road) bool { return len(w.roads[r]) == 0 })
	if len(busy) == 0 {
		return false
	}
	r := busy[rapid.IntRange(0, len(busy)-1).Draw(rt, "road")]
	d := w.roads[r][0]
	w.roads[r] = w.roads[r][1:]
	w.turn(rt, r.from, r.to, d)
	return true
}

// tastes is a direct model of the users: their current ratings, and their likes in order with "" where withdrawn.
type tastes struct {
	ratings map[[2]string]uint32
	likes   map[string][]string
}

// draw returns a random event of a user and applies it to the model.
func (m tastes) draw(rt *rapid.T, user string) proto.Message {
	product := fmt.Sprint("p", rapid.IntRange(1, 12).Draw(rt, "product"))
	key := [2]string{user, product}
	var msg proto.Message = &userv1.Viewed{Product: product}
	liked := m.ratings[key] == 0 || m.ratings[key] >= 8
	switch stars := grainstest.Evenly(-1, 0, 1, 7, 8, 9, 10, 10).Draw(rt, "half stars"); {
	case stars == 0:
		delete(m.ratings, key)
		msg, liked = &userv1.Unrated{Product: product}, false
	case stars > 0:
		m.ratings[key] = uint32(stars)
		msg, liked = &userv1.Rated{Product: product, HalfStars: uint32(stars)}, stars >= 8
	}
	likes := m.likes[user]
	if i := slices.Index(likes, product); liked && i < 0 {
		likes = append(likes, product)
	} else if !liked && i >= 0 {
		likes[i] = ""
	}
	for len(likes) > 0 && likes[len(likes)-1] == "" {
		likes = likes[:len(likes)-1]
	}
	m.likes[user] = likes
	return msg
}

type productFigures struct {
	count, halfStars, fans uint64
	pairs, weights         map[string]uint64
}

func (m tastes) recount(product string) productFigures {
	f := productFigures{pairs: map[string]uint64{}, weights: map[string]uint64{}}
	for key, halfStars := range m.ratings {
		if key[1] == product {
			f.count++
			f.halfStars += uint64(halfStars)
		}
	}
	for _, likes := range m.likes {
		i := slices.Index(likes, product)
		if i < 0 {
			continue
		}
		f.fans++
		for k, other := range likes {
			if distance := max(k-i, i-k); other != "" && k != i && distance <= 8 {
				f.pairs[other]++
				f.weights[other] += uint64(10 - distance)
				if k > i {
					f.weights[other] += uint64(10 - distance)
				}
			}
		}
	}
	return f
}

// In whatever order sends arrive, products end with exactly the ratings, fans and pairs that were not withdrawn.
func TestUsersTeachProducts(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w, m := newWorld(), tastes{map[[2]string]uint32{}, map[string][]string{}}
		at := time.Date(2015, 3, 1, 0, 0, 0, 0, time.UTC)
		events := rapid.IntRange(1, 60).Draw(rt, "events")
		for range events {
			at = at.Add(time.Minute)
			user := fmt.Sprint("u", rapid.IntRange(1, 3).Draw(rt, "user"))
			msg := m.draw(rt, user)
			payload, err := proto.Marshal(msg)
			if err != nil {
				rt.Fatal(err)
			}
			d := delivery{string(proto.MessageName(msg)), payload, at, 0}
			w.turn(rt, grains.Ref{}, grains.Ref{Kind: "user", Key: user}, d)
			for range rapid.IntRange(0, 12).Draw(rt, "deliveries") {
				w.deliver(rt)
			}
		}
		for w.deliver(rt) {
		}
		// The event, two sends to the product, 8 pairs both ways, the suggestions and the trend.
		if most := events * (1 + 2 + 16 + 2); w.turns > most {
			rt.Fatalf("%d events made %d turns; at most %d are allowed", events, w.turns, most)
		}
		w.compare(rt, m)
	})
}

func (w *world) compare(rt *rapid.T, m tastes) {
	for p := range 12 {
		key := fmt.Sprint("p", p+1)
		s, _ := w.states[grains.Ref{Kind: "product", Key: key}].(*productv1.Product)
		got := productFigures{s.GetCount(), s.GetHalfStars(), s.GetFans(), map[string]uint64{}, map[string]uint64{}}
		for i, other := range s.GetSimilar() {
			got.pairs[other], got.weights[other] = s.SimilarCounts[i], s.SimilarWeights[i]
		}
		if want := m.recount(key); !reflect.DeepEqual(got, want) || s.GetMonthCount() != want.count {
			rt.Fatalf("%s has %+v, want %+v", key, got, want)
		}
	}
}
