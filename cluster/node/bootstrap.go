package node

import (
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

const (
	// bootstrapPoll is how often a starting node checks whether it may serve.
	bootstrapPoll = 20 * time.Millisecond
	// bootstrapWarnAfter is how long the wait may last before it is logged.
	bootstrapWarnAfter = 30 * time.Second
)

// awaitBootstrap closes c.known when the node may serve clients.
func (c *cluster) awaitBootstrap() {
	ctx := c.node.context()
	warnAt := time.Now().Add(bootstrapWarnAfter)
	for reason := c.bootstrapping(); reason != ""; reason = c.bootstrapping() {
		c.node.opts.Waiting(reason)
		if time.Now().After(warnAt) {
			c.node.opts.Logger.Warn("not serving yet: " + reason)
			warnAt = time.Now().Add(bootstrapWarnAfter)
		}
		if pause(ctx, bootstrapPoll); ctx.Err() != nil {
			return
		}
	}
	inferred := c.inferVersions(ctx)
	close(c.known)
	for !inferred && ctx.Err() == nil {
		pause(ctx, reportEvery)
		inferred = c.inferVersions(ctx)
	}
}

// bootstrapping returns why the node may not serve yet, or "".
func (c *cluster) bootstrapping() string {
	switch t := c.table.Load(); {
	case t == nil:
		return "waiting for the shard table"
	case t.BootstrapVoters > 0:
		return fmt.Sprintf("waiting until every shard has %d voters", t.BootstrapVoters)
	case time.Since(c.formedAlone) < redialWindow || c.duplicated():
		return "checking that no existing cluster expects a member at this address"
	}
	return ""
}

// endBootstrap runs on the meta leader and lets the nodes serve when every group has its voters.
func (c *cluster) endBootstrap(ctx context.Context) {
	if t := c.table.Load(); t.BootstrapVoters > 0 && placement.Bootstrapped(t, c.reports.all()) {
		c.decide(ctx, &metav1.Command{What: &metav1.Command_EndBootstrap{EndBootstrap: &metav1.EndBootstrap{}},
			Why: fmt.Sprintf("bootstrap complete: every shard has %d voters", t.BootstrapVoters)})
	}
}
