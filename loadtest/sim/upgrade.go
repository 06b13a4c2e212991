package sim

import (
	"math/rand/v2"
	"slices"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/cluster/archiver"
	"github.com/granary-dev/granary/internal/segment"
)

// upgrade is a rolling upgrade from segment format 1 to 2. A node of the earlier release runs today's archiver, and
// its segments are converted.
type upgrade struct {
	*world
	// By machine: when it gets the new release, and when it learns that the cluster version is active.
	installed, activated []time.Duration
}

// newUpgrade starts half of the worlds on the earlier release. Its draws leave the other worlds as they are.
func (w *world) newUpgrade() *upgrade {
	u := &upgrade{w, make([]time.Duration, len(w.nodes)), make([]time.Duration, len(w.nodes))}
	rnd := rand.New(rand.NewPCG(w.o.Seed, 5))
	if rnd.IntN(2) == 0 {
		return u
	}
	tenths := func(n float64) time.Duration { return time.Duration(rnd.Float64() * n * float64(w.o.Virtual/10)) }
	for i := range u.installed {
		u.installed[i] = 2*w.o.Virtual/10 + tenths(2)
	}
	u.installed[rnd.IntN(len(w.nodes))] += w.o.Virtual / 2 // long enough for upgraded nodes to lead
	for i := range u.activated {
		u.activated[i] = slices.Max(u.installed) + tenths(0.5)
	}
	return u
}

// restartNodes gives each node the new release at its time.
func (u *upgrade) restartNodes() {
	for machine, at := range u.installed {
		if at == 0 {
			continue
		}
		u.at(at, func() {
			if n := u.nodes[machine]; n != nil && n.alive {
				u.count("restart for an upgrade")
				synctest.Wait()
				u.crash(n, n.disk.Crash(u.rnd.Uint64(), u.rnd.Float64()))
			}
		})
	}
}

// configure sets up the archiver of a node that starts.
func (u *upgrade) configure(cfg *archiver.Config, machine int) {
	if u.now < u.installed[machine] {
		cfg.Convert = func(data []byte, info segment.Info) ([]byte, segment.Info) {
			u.report.OldSegments++
			return toFormat1(data, info)
		}
		return
	}
	cfg.Upgraded = func() bool { return u.now >= u.activated[machine] }
	cfg.Convert = func(data []byte, info segment.Info) ([]byte, segment.Info) {
		if u.now < slices.Max(u.installed) {
			u.fail("machine %d wrote %s in format 2, which another node cannot read", machine, info.Name)
		}
		return data, info
	}
}

// clusterVersion withholds head snapshots until a node learns of the activation.
func (u *upgrade) clusterVersion(machine int) uint32 {
	if u.now < u.activated[machine] {
		return clusterversion.HeadSnapshots - 1
	}
	return clusterversion.Latest
}
