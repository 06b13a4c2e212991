package metrics

import (
	"strings"
	"time"

	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	sizeTTL        = 30 * time.Second
	sizesPerReport = 16
	// busyTurns is the rate per second from which the planner needs a shard's hottest grain.
	busyTurns = 1000
)

type diskSize struct {
	bytes uint64
	at    time.Time
}

// Annotate adds the planner's measurements to a report. Only one goroutine may call it.
func (m *Meter) Annotate(r *peerv1.ReportRequest) {
	r.Load, r.Tuning = m.Load().Message(), m.Tuning()
	budget := sizesPerReport
	for _, s := range r.Shards {
		if s.Shard == persistence.MetaShard {
			continue
		}
		if budget > 0 && time.Since(m.sizes[s.Shard].at) >= sizeTTL {
			budget--
			if size, err := m.engine.Store.ShardSize(s.Shard); err == nil { // readers report corruption
				m.sizes[s.Shard] = diskSize{size + m.engine.Archiver.LocalBytes(s.Shard), time.Now()}
			}
		}
		s.Load, s.DiskBytes = m.Shard(s.Shard).Message(), m.sizes[s.Shard].bytes
		s.Unavailable = strings.ToValidUTF8(m.engine.Unavailable(s.Shard), "?")
		if s.Load.GetTurnsPerSecond() >= busyTurns {
			s.Hottest = uint32(1000 * m.hottestShare(s.Shard))
		} else {
			delete(m.hot, s.Shard)
		}
	}
}

// hottestShare returns one grain's largest share of a shard's turns, or 1 if unknown. To avoid waiting for a busy
// shard, it uses the answer to the previous call.
func (m *Meter) hottestShare(shard uint64) float64 {
	share := 1.0
	if pending := m.hot[shard]; pending != nil {
		select {
		case top := <-pending:
			if len(top) > 0 {
				share = top[0].Share
			}
		default:
			return share
		}
	}
	m.hot[shard] = m.engine.Get(shard).Hottest(1)
	return share
}
