package shardcall

import (
	"context"
)

// Task is long work that a member does for another. It changes nothing. send is not safe for concurrent use.
type Task func(ctx context.Context, request []byte, send func(result []byte) error) error

// Tasks runs work on the nodes that lead shards. Unlike a [Method], a task does not follow a shard that moves.
type Tasks interface {
	// HandleTask lets other members run a task on this node.
	HandleTask(name string, t Task)
	// OtherLeader returns the node that leads a shard, or 0 if that is this node or unknown.
	OtherLeader(shard uint64) (node uint64)
	// OtherLeaders returns the names of the other nodes that are known to lead shards, by their ids.
	OtherLeaders() map[uint64]string
	// RunTask returns an error of receive unchanged.
	RunTask(ctx context.Context, node uint64, name string, request []byte, receive func(result []byte) error) error
}
