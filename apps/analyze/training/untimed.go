package training

import (
	"slices"
	"sort"

	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxHeldMarks bounds the memory of one key. Beyond it, the mark that arrived first is applied early.
const maxHeldMarks = 1 << 16

// heldMarks delays a key's marks of labels without a time, until the replay reaches an event that arrived after them.
// Earlier rows must not count such a label, and are incomplete once a tile has summarized it.
type heldMarks struct{ byArrival []heldMark }

type heldMark struct {
	arrived int64
	state   *pb.Entity
	samples []byte
}

func (h *heldMarks) hold(arrived int64, state *pb.Entity, samples []byte) {
	i := sort.Search(len(h.byArrival), func(i int) bool { return h.byArrival[i].arrived > arrived })
	h.byArrival = slices.Insert(h.byArrival, i, heldMark{arrived, state, slices.Clone(samples)})
	if len(h.byArrival) > maxHeldMarks {
		h.release(h.byArrival[0].arrived)
	}
}

// release applies the marks that had arrived by a journal time.
func (h *heldMarks) release(now int64) {
	for len(h.byArrival) > 0 && h.byArrival[0].arrived <= now {
		mark := h.byArrival[0]
		aggregate.Of(mark.state).Apply(&pb.Update{Samples: mark.samples})
		h.byArrival = h.byArrival[1:]
	}
}
