package archiver

import (
	"context"
	"io"
	"time"

	"github.com/granary-dev/granary/internal/archive/layout"
	"github.com/granary-dev/granary/internal/segment"
)

const (
	// pressureSpeedup divides the periods of retention and collection while a disk is full.
	pressureSpeedup = 60
	// pressureSealShare divides [Policy.SealBytes] while a disk is full. Retention frees only what is sealed.
	pressureSealShare = 64
)

// underPressure reports whether any node's disk is full. That node has transferred its leaderships, so it depends on
// the others to free its space.
func (a *Archiver) underPressure() bool { return a.cfg.Store.Full() || a.cfg.Directory.AnyDiskFull() }

// due is like elapsed, but holds much sooner under pressure.
func (a *Archiver) due(since int64, period time.Duration) bool {
	return a.elapsed(since, period) || a.elapsed(since, period/pressureSpeedup) && a.underPressure()
}

// sealsEarly reports whether pressure makes the log worth a small segment.
func (l *leader) sealsEarly() bool {
	return l.UnsealedBytes >= uint64(l.cfg.SealBytes/pressureSealShare) &&
		l.elapsed(l.sealedAt, l.cfg.RewriteInterval/pressureSpeedup) && l.underPressure()
}

// store writes a segment. A local one may use part of the reserve, because it replaces log or a larger segment.
func (a *Archiver) store(ctx context.Context, info segment.Info, data io.Reader) error {
	if layout.IsLocal(info.Name) {
		release, err := a.cfg.Store.Borrow(info.Size)
		if err != nil {
			return err
		}
		defer release()
	}
	return a.tiers.Put(ctx, info.Name, data, info.Size)
}
