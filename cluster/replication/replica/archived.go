package replica

import (
	"context"
	"errors"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
)

// finishRead completes a read, or fetches what it needs from the archive and queues it again.
func (r *Replica) finishRead(read *actors.Read) {
	if !read.NeedsArchive() {
		read.Done(read)
		return
	}
	fail := func(err error) {
		if err == nil {
			return
		}
		if read.Failed, read.Why = actors.Stopping, err.Error(); !errors.Is(err, routing.ErrStopping) {
			read.Failed = actors.Overloaded
		}
		read.Done(read)
	}
	fetch := func(ctx context.Context) {
		read.FetchArchive(ctx)
		fail(r.Request(read))
	}
	if r.cfg.Go == nil {
		fetch(context.Background())
	} else if !r.cfg.Go(read, fetch) {
		fail(errors.New("too many reads are waiting for the archive"))
	}
}
