package actorkind

import (
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/internal/lru"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// A chain is all the turns that descend from one client's call or event, or from one run of a timer. It has a budget on
// each node. A worker that takes job after job from a queue would use that up, so a chain starts a new round, with a
// new budget, whenever it has removed more from a member of a state than it has added. States are finite, so only other
// chains can keep that going.
//
// The high half of a chain's id is the same in all rounds.

// The budget of one round on each node.
const (
	MaxChainCalls = 10_000
	// MaxChainSteps leaves out short turns.
	MaxChainSteps = 30_000_000
	shortTurn     = 10_000
	// MaxChainBytes counts the outcomes of the turns that make calls.
	MaxChainBytes = 8 << 20
)

const (
	// maxChains is how many chains a node counts. An endless one is always among the recent ones.
	maxChains = 1 << 16
	roundMask = 1<<32 - 1
)

var (
	errTooManyCalls = fmt.Errorf("more than %d calls descend from one call or timer; actors may be calling each other "+
		"without end, and a timer would start a new count", MaxChainCalls)
	errTooManySteps = fmt.Errorf("the turns that descend from one call or timer have taken more than %d steps; "+
		"a timer would start a new count", MaxChainSteps)
	errTooManyBytes = fmt.Errorf("the turns that descend from one call or timer have written more than %d MiB; "+
		"a timer would start a new count", MaxChainBytes>>20)
)

type spending struct{ calls, steps, bytes int }

// checkCall refuses a further call.
func (s spending) checkCall() error {
	switch {
	case s.calls > MaxChainCalls:
		return errTooManyCalls
	case s.bytes > MaxChainBytes:
		return errTooManyBytes
	}
	return nil
}

// chains counts on one node. The counts are not replicated, which is safe because outcomes are journaled.
type chains struct {
	mu    sync.Mutex
	spent lru.Cache[uint64, spending]
	// added has the bytes that a chain has added to a member of a state and not removed again.
	added lru.Cache[member, int64]
}

// member has the high half of a chain's id, and hashes of a grain key and a name.
type member struct{ chain, actor, name uint64 }

func newChains() *chains {
	return &chains{spent: lru.New[uint64, spending](maxChains), added: lru.New[member, int64](maxChains)}
}

// spend returns a chain's new total. It leaves out the turn that starts a chain, so most calls take no lock.
func (c *chains) spend(chain *pb.Chain, more spending) spending {
	if chain.GetId() == 0 {
		return spending{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	total := c.spent.Get(chain.Id)
	total.calls += more.calls
	total.steps += more.steps
	total.bytes += more.bytes
	if more != (spending{}) {
		c.spent.Put(chain.Id, total, 1)
	}
	return total
}

// takesJob notes a turn's changes, and reports whether it has removed a value that its chain had not added.
func (c *chains) takesJob(chain *pb.Chain, actor string, growth map[string]int64) (taken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, bytes := range growth {
		at := member{chain.Id &^ roundMask, xxhash.Sum64String(actor), xxhash.Sum64String(name)}
		added := c.added.Get(at) + bytes
		if added <= -document.NodeBytes {
			added, taken = 0, true
		}
		c.added.Put(at, added, 1)
	}
	return taken
}

// resume returns the chain of a then, given those of its call and of the result. They differ if another chain has
// answered. The one that has spent less goes on: that of a job that has waited for a lock, but that of the new job if a
// worker has waited for one. Chains that keep answering each other thus become one, and are stopped.
func (c *chains) resume(call, result *pb.Chain) *pb.Chain {
	if call == nil {
		return result
	}
	resumed := &pb.Chain{Id: call.Id, Lineage: call.Lineage, ClientAt: call.ClientAt, Client: call.Client}
	if result.GetId() != 0 && c.spend(result, spending{}).calls < c.spend(call, spending{}).calls {
		resumed.Id = result.Id
	}
	return resumed
}
