package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/persistence/datadir"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// A restored node may have the data of erased keys. Until it has repeated those erasures, it has no gateway and admits
// no other node, so nothing can read or push that data.

func (n *Node) dataDir() datadir.Dir {
	return datadir.Dir{FS: cmp.Or(n.opts.FS, vfs.Default), Path: n.opts.DataDir}
}

// repeatErasures returns once each erasure that a restore has journaled has ended or failed.
func (n *Node) repeatErasures(ctx context.Context) error {
	if !n.dataDir().Marked(datadir.Erasing) {
		return nil
	}
	n.opts.Logger.Info("repeating the erasures that followed the restored moment; the node serves afterwards")
	services := apps.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{})
	services.Registry.Now = n.opts.Now
	if err := services.Erase.FinishRestored(ctx, n.opts.Waiting); err != nil {
		return fmt.Errorf("cannot repeat the erasures that followed the restored moment: %w", err)
	}
	return n.dataDir().Unmark(datadir.Erasing)
}

// Join implements [transport.Control].
func (p peerService) Join(ctx context.Context, from transport.Hello, r *peerv1.JoinRequest,
) (*peerv1.JoinResponse, error) {
	if p.dir.Marked(datadir.Erasing) {
		return nil, errors.New("the restored node is still repeating erasures")
	}
	return p.Bootstrapper.Join(ctx, from, r)
}
