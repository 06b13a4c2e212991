package entitykind

import (
	"encoding/binary"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An event reaches the entities other than its owner only after its commit. So that concurrent decisions count each
// other, the read of an entity's features carries the event's samples, and the entity's leader holds them in memory.
//
// Invariant: a held event never counts while the state has it. The state lists the tokens of its latest updates, and
// the journal time up to which it has forgotten them. An update is never journaled before its read has started, so a
// hold that started after that time and whose token is not listed has not arrived. This holds on a new leader too.
const (
	// HoldFor is how long samples count if their update does not arrive.
	HoldFor = 3 * time.Second
	// maxHolds bounds the work of one read, and maxArrivals the size of a state.
	maxHolds, maxArrivals = 1024, 256

	tokenBytes, arrivalBytes = 8, 16
)

// noteArrival lists the token of an update.
func noteArrival(s *pb.Entity, token uint64, now int64) {
	kept := s.Arrivals
	for len(kept) > 0 {
		at := int64(binary.LittleEndian.Uint64(kept[8:]))
		if now-at < HoldFor.Microseconds() && len(kept) < maxArrivals*arrivalBytes {
			break
		}
		s.Forgotten, kept = at, kept[arrivalBytes:]
	}
	if len(kept) == 0 {
		kept = nil // frees the memory of a burst
	}
	kept = binary.LittleEndian.AppendUint64(slices.Grow(kept, arrivalBytes), token)
	s.Arrivals = binary.LittleEndian.AppendUint64(kept, uint64(now))
}

// forgetArrivals ends all holds. Combined updates have no tokens, and may include the retry of a held event.
func forgetArrivals(s *pb.Entity, now int64) { s.Arrivals, s.Forgotten = nil, now }

func hasToken(arrivals []byte, token uint64) bool { return listsToken(arrivals, arrivalBytes, token) }

// listsToken searches items of a fixed size that start with a token.
func listsToken(items []byte, size int, token uint64) bool {
	for ; len(items) >= size; items = items[size:] {
		if binary.LittleEndian.Uint64(items) == token {
			return true
		}
	}
	return false
}

// hold is the samples of an event that is on its way.
type hold struct {
	token uint64
	// started is a journal time of the owner, and until one of the entity.
	started, until int64
	samples        []byte
	// contender is nil unless the event or an earlier one may be postponed.
	contender *contender
	// precedesBypass makes a feed wait for the event. See [Bypass].
	precedesBypass bool
}

func appendTokens(data []byte, list []hold) []byte {
	for _, held := range list {
		data = binary.LittleEndian.AppendUint64(data, held.token)
	}
	return data
}

// holds is what a leader remembers of one entity.
type holds struct {
	list []hold
	// first is the memory of the list until it has a second hold, which most entities never get.
	first [1]hold
	// seq is the last record whose token was compared with the list.
	seq uint64
	// counted is the memory for the result of before.
	counted [][]byte
	// contest is nil until the first contender.
	contest *contest
	// bypassedUntil is a journal time of the entity.
	bypassedUntil int64
}

// holdsOf returns an entity's holds, without those that have arrived or expired.
func holdsOf(c *grains.Served, s *pb.Entity) *holds {
	h, ok := c.Memory.(*holds)
	if !ok {
		h = &holds{}
		h.list = h.first[:0]
		c.Memory = h
	}
	listed, unseen := uint64(len(s.Arrivals)), (c.Seq-h.seq)*arrivalBytes // a record adds at most one
	arrived, now := s.Arrivals[listed-min(listed, unseen):], c.Now.UnixMicro()
	h.list = slices.DeleteFunc(h.list, func(held hold) bool {
		mayBeForgotten := unseen > listed && held.started <= s.Forgotten
		return now >= held.until || mayBeForgotten || hasToken(arrived, held.token)
	})
	h.seq = c.Seq
	return h
}

// Spent reports whether new holds would do as well, so that these need not outlast the entity's passivation.
func (h *holds) Spent(c *grains.Served, s proto.Message) bool {
	holdsOf(c, s.(*pb.Entity))
	return len(h.list) == 0 && h.contest == nil && !h.isBypassed(c.Now.UnixMicro())
}

// heldByOwner returns the samples that are on their way to the entity whose turn it is. An account thus sees a transfer
// that it has only just received.
func heldByOwner(r *grains.Reader, s *pb.Entity) [][]byte {
	if r.Memory() == nil {
		return nil
	}
	samples, _, _ := holdsInTurn(r, s).before(0)
	return samples
}

func holdsInTurn(r *grains.Reader, s *pb.Entity) *holds {
	return holdsOf(&grains.Served{Seq: r.Seq() - 1, Now: r.Now(), Memory: r.Memory()}, s)
}

// before returns the samples that a read counts, and the latest start of their reads. A repeated read keeps its place.
func (h *holds) before(token uint64) (samples [][]byte, latest int64, repeated bool) {
	h.counted = slices.Grow(h.counted, len(h.list))
	samples = h.counted
	for _, held := range h.list {
		if held.token == token {
			return samples, latest, true
		}
		samples = append(samples, held.samples)
		latest = max(latest, held.started)
	}
	return samples, latest, false
}

func (h *holds) add(s *pb.Entity, req *pb.EvaluateRequest, now time.Time) {
	mayHaveArrived := req.Started <= s.Forgotten || hasToken(s.Arrivals, req.Token)
	if len(req.Samples)+len(req.Possible) == 0 || len(h.list) >= maxHolds || mayHaveArrived {
		return
	}
	h.list = append(h.list, hold{token: req.Token, started: req.Started, until: now.Add(HoldFor).UnixMicro(),
		samples: slices.Clone(req.Samples), contender: h.newContender(req)})
}
