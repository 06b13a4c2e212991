package actorkind

import (
	"fmt"
	"sync"

	"github.com/granary-dev/granary/internal/lru"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// The budget of all turns that descend from one client's call or event, or one timer, on each node.
const (
	MaxChainCalls = 10_000
	// MaxChainSteps leaves out short turns.
	MaxChainSteps = 30_000_000
	shortTurn     = 10_000
	// MaxChainBytes counts the outcomes of the turns that make calls.
	MaxChainBytes = 8 << 20
)

// maxChains is how many chains a node counts. An endless one is always among the recent ones.
const maxChains = 1 << 16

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
	spent *lru.Cache[uint64, spending]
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
