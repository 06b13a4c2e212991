package retract

import (
	"context"
	"math"
	"slices"

	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// minScannedKeys of one shard justify a scan. A key's own history costs about one sealed block for each record.
	minScannedKeys = 64
	// maxScannedBytes bounds the states and records in memory. The remaining keys read their own histories.
	maxScannedBytes = 256 << 20
	scannedOverhead = 64
)

// scannedKey is a state, and the applied records up to its seq.
type scannedKey struct {
	state   *pb.Entity
	seq     uint64
	records []eventlog.Record
	size    int
}

// keyScan collects the histories of many keys in one pass over their shard.
type keyScan struct {
	service *Service
	keys    map[string]*scannedKey
	size    int
}

// rebuildByScan is a shortcut for [Service.rebuildKey], which must still check each of the sorted keys afterwards.
func rebuildByScan(ctx context.Context, s *Service, g shardcall.ShardKeys, maxRecords uint64) error {
	if len(g.Keys) < minScannedKeys {
		return nil
	}
	k := &keyScan{service: s, keys: map[string]*scannedKey{}}
	if err := k.readStates(ctx, g.Keys, maxRecords); err != nil || len(k.keys) == 0 {
		return err
	}
	if err := k.readRecords(ctx, g); err != nil {
		return err
	}
	for _, key := range g.Keys {
		if err := k.commit(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

func (k *keyScan) readStates(ctx context.Context, keys []string, maxRecords uint64) error {
	for _, key := range keys {
		state := &pb.Entity{}
		get, err := k.service.Grains.StartGet(ctx, app.EntityGrain(key))()
		if err == nil {
			err = state.UnmarshalVT(get.State)
		}
		if err != nil {
			return err
		}
		if state.LastRemoval != 0 && get.Seq <= maxRecords {
			k.keys[key] = &scannedKey{state: state, seq: get.Seq}
			k.grow(key, len(get.State))
		}
	}
	return nil
}

// grow drops a key that no longer fits.
func (k *keyScan) grow(key string, size int) {
	k.keys[key].size += size
	k.size += size
	if k.size > maxScannedBytes {
		k.drop(key)
	}
}

func (k *keyScan) drop(key string) {
	k.size -= k.keys[key].size
	delete(k.keys, key)
}

func (k *keyScan) readRecords(ctx context.Context, g shardcall.ShardKeys) error {
	req := scan.Request{Source: scan.Events, Name: app.EntityKind, Details: true,
		Keys: scan.KeyRange{From: g.Keys[0], To: scan.Key(g.Keys[len(g.Keys)-1]).To}}
	first, last := k.service.Grains.Table().Range(g.Shard)
	req.Hashes = &scan.Hashes{First: first, Last: last}
	for page, err := range scan.Serial(k.service.Grains.Caller).Pages(ctx, req) {
		if err != nil || len(k.keys) == 0 {
			return err
		}
		for i := range page.Rows {
			k.add(&page.Rows[i], page.ExpiredBefore)
		}
	}
	return nil
}

func (k *keyScan) add(row *scan.Row, expiredBefore int64) {
	found := k.keys[string(row.Key)]
	switch {
	case found == nil || row.Seq > found.seq || row.Outcome != scan.Applied || row.Time < found.state.Born:
	case expiredBefore >= found.state.Born:
		k.drop(string(row.Key))
	default:
		record := eventlog.Record{Type: row.Type, Payload: slices.Clone(row.Data), Value: slices.Clone(row.Value)}
		found.records = append(found.records, record)
		k.grow(string(row.Key), len(row.Data)+len(row.Value)+scannedOverhead)
	}
}

func (k *keyScan) commit(ctx context.Context, key string) error {
	found := k.keys[key]
	if found == nil || len(found.records) == 0 {
		return nil
	}
	replay := aggregate.NewReplay(aggregate.LayoutOf(found.state), math.MaxInt64, math.MaxInt64)
	err := eventlog.ReplayAll(replay, found.records)
	if err != nil {
		return err
	}
	return k.service.commitRebuild(ctx, key, found.state, replay)
}
