package archiver

import (
	"testing"

	"github.com/granary-dev/granary/cluster/replication/replica"
)

func TestSealsAreSpreadOverIngest(t *testing.T) {
	a, shared := New(Config{}), new(spacing)
	a.cfg.SealBytes = 64 << 20
	segment := uint64(a.cfg.SealBytes)
	var shards []*leader
	for i := range uint64(11) {
		l := &leader{Archiver: a, spacing: shared, History: replica.History{Shard: i + 1}}
		l.Sealed, l.Applied, l.UnsealedBytes = 1, 2, i*segment/11
		shards = append(shards, l)
	}
	var ingested, sealedAt uint64
	var seals, early int
	for ingested < 500*segment {
		for _, l := range shards {
			h := l.History
			h.UnsealedBytes += (100 + 3*l.Shard) << 10
			ingested += h.UnsealedBytes - l.UnsealedBytes
			l.update(h)
			if l.UnsealedBytes > 2*segment {
				t.Fatalf("shard %d has %d unsealed bytes", l.Shard, l.UnsealedBytes)
			}
			if !l.sealDue() {
				continue
			}
			seals++
			if ingested-sealedAt < segment/2 {
				early++
			}
			sealedAt = ingested
			shared.sealed(l.segmentBytes())
			l.UnsealedBytes -= segment
		}
	}
	if seals < 480 || early > seals/20 {
		t.Errorf("%d of %d seals followed another within half a segment of ingest", early, seals)
	}
}
