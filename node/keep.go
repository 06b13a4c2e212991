package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/internal/retry"
)

const (
	// loadTimeout is how long missing rules keep a node from being ready. Without a bound, one lost shard would take
	// every restarted node out of service.
	loadTimeout = 10 * time.Second
	loadPoll    = 20 * time.Millisecond
)

var errLoadingRules = errors.New("loading the rules and lists of decisions")

// keepRules keeps current copies of the fraud policy, the apps and their lists on this node, whether or not it decides
// at the moment. Decisions use them while their shards have no leader.
func (n *Node) keepRules(ctx context.Context) {
	roots := keptLookups(n.opts.Catalog)
	n.loadRules(ctx, roots)
	n.loadingRules.Store(nil)
	for len(roots) > 0 && retry.Sleep(ctx, lookup.KeepInterval) && !n.engine.Stopping.Load() {
		n.engine.Lookups.Keep(roots)
	}
}

func keptLookups(catalog *grains.Catalog) (roots []grains.Lookup) {
	if catalog == nil {
		return nil
	}
	for _, kind := range catalog.Kinds() {
		switch {
		case kind.Name == app.IndexKind:
			roots = append(roots, kinds.KeptLookup())
		case kind.KeptKey != "":
			roots = append(roots, grains.Lookup{Grain: grains.Ref{Kind: kind.Name, Key: kind.KeptKey}})
		}
	}
	return roots
}

// loadRules returns when the node has its first copies, or has reached other shards for loadTimeout without them.
func (n *Node) loadRules(ctx context.Context, roots []grains.Lookup) {
	for since := time.Now(); ; {
		unread := n.engine.Lookups.Keep(roots)
		switch {
		case len(unread) == 0:
			return
		case !n.reachesAnyLeader():
			since = time.Now()
		case time.Since(since) > loadTimeout:
			n.opts.Logger.Warn("cannot load all rules and lists; decisions that need them fail until their shards are back",
				"grain", unread[0].String(), "grains", len(unread), "next", "run granary status")
			return
		}
		if n.cluster != nil { // a standalone node has no failover to prepare for
			// Anyone can read /readyz, and the key would name an app.
			n.loadingRules.Store(new(fmt.Errorf("%w: waiting for a grain of %s", errLoadingRules, unread[0].Kind)))
		}
		if !retry.Sleep(ctx, loadPoll) {
			return
		}
	}
}
