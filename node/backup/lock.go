package backup

import (
	"context"

	"github.com/granary-dev/granary/persistence/archive/lease"
)

const lockExpiry = lease.Expiry

// lock keeps prune from deleting objects that a running create counts on.
func (r *Repository) lock(ctx context.Context, operation, excluded string) (*lease.Lease, error) {
	return lease.Acquire(ctx, r.Store, "locks/"+operation+"-", "locks/"+excluded+"-", "backup "+excluded)
}
