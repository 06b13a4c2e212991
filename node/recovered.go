package node

import (
	"context"
	"time"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/datadir"
)

// rebuildApps follows granary recover, after which the shards may disagree on the latest events.
func (n *Node) rebuildApps(ctx context.Context) {
	dir := n.dataDir()
	marker, err := dir.FS.Stat(dir.Join(string(datadir.Recovered)))
	if err != nil {
		return
	}
	if _, hasApps := n.opts.Catalog.Kind(app.RegistryKind); hasApps {
		// The marker may have been written by a machine whose clock is ahead.
		recovered := time.UnixMicro(min(marker.ModTime().UnixMicro(), n.dir.Now()))
		backfills := apps.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{}).Backfills
		err = backfills.RebuildAfterRecovery(ctx, recovered, &n.engine.Problems)
	}
	if err == nil {
		err = dir.Unmark(datadir.Recovered)
	}
	if err != nil && ctx.Err() == nil {
		n.opts.Logger.Warn("cannot record that the apps are rebuilt", "error", err)
	}
}
