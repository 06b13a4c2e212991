package node

import (
	"time"

	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
)

// Tests shorten archiveInterval.
var archiveInterval = archiver.Interval

// ArchiveOptions say where and when history is sealed. By default, segments stay in the data directory.
type ArchiveOptions struct {
	// Shared is the archive that all members use; may be nil.
	Shared archive.Store
	archiver.Policy
}

func (n *Node) openArchiver(b *broker.Broker) {
	local := layout.LocalDir(n.opts.FS, n.opts.DataDir)
	_ = local.RemovePartial(time.Now()) // collection tries again and reports the error
	cfg := archiver.Config{Policy: n.opts.Archive.Policy, Catalog: n.opts.Catalog, Local: local,
		Shared: n.opts.Archive.Shared, WriteColumns: columns.Write, Enabled: func() bool { return true }}
	if c := n.cluster; c != nil {
		cfg.Call = c.net.CallArchiver
		cfg.Enabled = func() bool { return !c.net.Left.Load() }
	}
	connectRetention(&cfg, b, shardcall.Caller{Router: n.Router()})
	n.engine.OpenArchiver(cfg)
}
