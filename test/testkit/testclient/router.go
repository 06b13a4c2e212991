package testclient

import (
	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
)

// SilentShard never responds to the reads of one shard.
type SilentShard struct {
	routing.Router
	Shard uint64 // 0 for none
}

// Read implements [routing.Router].
func (r *SilentShard) Read(shard uint64, read *actors.Read) error {
	if shard == r.Shard {
		return nil
	}
	return r.Router.Read(shard, read)
}
