package granary

import (
	"context"

	"github.com/granary-dev/granary/cli/commands"
	"github.com/granary-dev/granary/cluster/network/nodetls"
	"github.com/granary-dev/granary/node"
)

// enableTLS loads the node's certificates, if it has any, and reloads them until ctx ends.
func enableTLS(ctx context.Context, o *commands.NodeOptions, cluster *node.ClusterOptions) (err error) {
	if o.CertsDir == "" {
		return nil
	}
	mode := nodetls.Mode(o.TLSMode)
	if cluster.TLS, err = nodetls.Open(o.CertsDir, mode, o.Logger); err != nil {
		return err
	}
	go cluster.TLS.Watch(ctx)
	if !cluster.TLS.AllowsPlaintext() {
		return nil
	}
	o.Logger.Warn("plaintext and anonymous access are allowed until tls_mode is require", "tls_mode", mode)
	if o.GossipKeyFile == "" { // otherwise gossip was encrypted before the migration
		cluster.Gossip.AcceptPlaintext, cluster.Gossip.SendPlaintext = true, mode == nodetls.Allow
	}
	return nil
}
