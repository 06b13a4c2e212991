package verify

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/datadir"
)

// Types of keys.
const (
	keyDescent  = 0x00
	keyLog      = 0x01
	keyHard     = 0x02
	keyApplied  = 0x03
	keyHead     = 0x04
	keySnap     = 0x05
	keyInbox    = 0x06
	keyOutbox   = 0x07
	keyProducer = 0x08
	keyID       = 0x09
	keyTimer    = 0x0a
	keyState    = 0x0b
	keyOver     = 0x10
	keyLogic    = 0x11
	keyReply    = 0x12
	keyDead     = 0x13
	keyMeta     = 0x14
	keyNode     = 0x7f

	keyPin             = 0x15
	keyOutcome         = 0x16
	keyIDReceipt       = 0x17
	keyProducerReceipt = 0x18
	keyErasure         = 0x19
	keySegment         = 0x1a
	keyManifest        = 0x1b
	keyFloor           = 0x1c
	keyLocal           = 0x1d
)

// floorFormat is the first store format with the keys from keyPin on.
const floorFormat = 3

// Later formats have the same types of keys. They add segments of format 2, snapshots in heads, and replacements.
const (
	headSnapshotFormat = 5
	redactionFormat    = 6
	latestFormat       = redactionFormat
)

var keyNames = map[byte]string{keyLog: "log", keyHard: "hard", keyApplied: "applied", keyHead: "head", keySnap: "snap", keyInbox: "inbox",
	keyOutbox: "outbox", keyProducer: "producer", keyID: "id", keyNode: "node", keyState: "state", keyLogic: "logic", keyReply: "reply", keyDead: "dead", keyMeta: "meta",
	keyTimer: "timer", keyDescent: "descent", 0x0c: "group", 0x0d: "tier", 0x0e: "key",
	0x0f: "lineage", keyOver: "quarantine", keyPin: "pin", keyOutcome: "outcome", keyIDReceipt: "id receipt",
	keyProducerReceipt: "producer receipt", keyErasure: "erasure", keySegment: "segment", keyManifest: "manifest",
	keyFloor: "floor", keyLocal: "local"}

// prefix begins all keys of a type of a shard.
func prefix(shard uint64, kind byte) []byte {
	return append(binary.BigEndian.AppendUint64(nil, shard), kind)
}

func logKey(shard, index uint64) []byte {
	return binary.BigEndian.AppendUint64(prefix(shard, keyLog), index)
}

// describeKey is a key of the store in words.
func describeKey(k []byte) string {
	if len(k) < 9 {
		return fmt.Sprintf("key %x", k)
	}
	return fmt.Sprintf("shard %d %s", binary.BigEndian.Uint64(k), describeInShard(k))
}

// describeInShard is a key of the store in words, without its shard.
func describeInShard(k []byte) string {
	kind, rest := k[8], k[9:]
	name, ok := keyNames[kind]
	switch {
	case !ok:
		return fmt.Sprintf("key of type 0x%02x", kind)
	case (kind == keyLog || kind == keyInbox || kind == keySegment) && len(rest) == 8:
		return fmt.Sprintf("%s %d", name, binary.BigEndian.Uint64(rest))
	case kind == keyID && len(rest) == 16:
		return fmt.Sprintf("%s %d/%016x", name, binary.BigEndian.Uint64(rest), binary.BigEndian.Uint64(rest[8:]))
	case kind == keyReply && len(rest) > 17:
		return fmt.Sprintf("%s %d/%s seq %d", name, binary.BigEndian.Uint64(rest), describeGrain(rest[8:len(rest)-9]), binary.BigEndian.Uint64(rest[len(rest)-8:]))
	case kind == keySnap && len(rest) > 9:
		return fmt.Sprintf("%s %s seq %d", name, describeGrain(rest[:len(rest)-9]), binary.BigEndian.Uint64(rest[len(rest)-8:]))
	case kind == keyDead && len(rest) > 9:
		return name + " " + describeDead(rest)
	case kind == keyOver && len(rest) == 16:
		return fmt.Sprintf("%s of shard %d replica %d", name, binary.BigEndian.Uint64(rest), binary.BigEndian.Uint64(rest[8:]))
	case kind == keyPin && len(rest) > 10:
		n := len(rest) - 10
		return fmt.Sprintf("%s %s %d/%d", name, describeGrain(rest[:n]), rest[n+1], binary.BigEndian.Uint64(rest[n+2:]))
	case kind == keyErasure && len(rest) == 13 && rest[0] == replacementsByPlace:
		return fmt.Sprintf("replacement %d/%d", binary.BigEndian.Uint64(rest[1:]), binary.BigEndian.Uint32(rest[9:]))
	case kind == keyHead || kind == keyState:
		return name + " " + describeGrain(rest)
	case len(rest) > 0:
		return name + " " + printable(rest)
	}
	return name
}

// describeGrain is the form that a grain has in findings, made from the one it has in keys.
func describeGrain(grain []byte) string {
	parts := strings.SplitN(string(grain), "\x00", 3)
	if len(parts) != 3 {
		return printable(grain)
	}
	return grainName(parts[0], parts[1], []byte(parts[2]))
}

// store is the folder's Pebble, open for reading.
type store struct {
	db    *pebble.DB
	cache *pebble.Cache
}

// quiet is Pebble's logger: what it has to say it says again in an error.
type quiet struct{}

func (quiet) Infof(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(format string, args ...any) {
	panic(fatal(fmt.Sprintf(format, args...)))
}

// fatal is what Pebble would have ended the process for.
type fatal string

// notFatal makes an error out of a recovered [fatal]; any other panic goes on.
func notFatal(p any) error {
	if f, ok := p.(fatal); ok {
		return errors.New(string(f))
	} else if p != nil {
		panic(p)
	}
	return nil
}

// options by which tables and store are read.
func options(fs vfs.FS) *pebble.Options {
	p := &pebble.Options{
		FS: fs, ReadOnly: true, ErrorIfNotExists: true, Logger: quiet{}, FormatMajorVersion: datadir.PebbleFormat,
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}},
	}
	p.DisableAutomaticCompactions = true
	return p
}

func open(dir string, fs vfs.FS, lock *pebble.Lock) (s *store, err error) {
	s = &store{cache: pebble.NewCache(32 << 20)}
	p := options(fs)
	p.Lock, p.Cache = lock, s.cache
	defer func() {
		err = errors.Join(err, notFatal(recover()))
		if err != nil {
			s.cache.Unref()
		}
	}()
	s.db, err = pebble.Open(dir, p)
	return s, err
}

func (s *store) close() {
	_ = s.db.Close()
	s.cache.Unref()
}

// scan calls fn for each key from lower to before upper, in order, until it returns false. Both slices are valid during
// the call. last is the last key that could be read, for saying where an error is.
func (s *store) scan(ctx context.Context, lower, upper []byte, fn func(k, v []byte) bool) (last []byte, err error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, err
	}
	defer it.Close()
	n := 0
	for it.First(); it.Valid(); it.Next() {
		if n++; n%256 == 0 && ctx.Err() != nil {
			return last, ctx.Err()
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return last, err
		}
		if last = append(last[:0], it.Key()...); !fn(last, v) {
			return last, nil
		}
	}
	return last, it.Error()
}

// get returns a copy of a value. An error is not reported here.
func (s *store) get(k []byte) ([]byte, bool) {
	v, closer, err := s.db.Get(k)
	if err != nil {
		return nil, false
	}
	defer closer.Close()
	return slices.Clone(v), true
}

func (s *store) has(k []byte) bool {
	_, ok := s.get(k)
	return ok
}

// identity is what the key of the node has.
type identity struct {
	Format      int      `json:"format"`
	GoArch      string   `json:"goarch"`
	Shards      uint64   `json:"shards"`
	SplitOff    uint64   `json:"split_off"`
	NodeID      uint64   `json:"node_id"`
	StoreID     string   `json:"store_id"`
	ClusterID   uint64   `json:"cluster_id"`
	ClusterName string   `json:"cluster_name"`
	BootEpoch   uint64   `json:"boot_epoch"`
	BirthVote   string   `json:"birth_vote"`
	Peers       []string `json:"peers"`
}

var storeID = regexp.MustCompile(`^[0-9a-f]{32}$`)

// wrong says what no store can be.
func (id *identity) wrong() (what []string) {
	say := func(is bool, format string, args ...any) {
		if is {
			what = append(what, fmt.Sprintf(format, args...))
		}
	}
	say(id.NodeID == 0 && id.BootEpoch == 0, "node id is 0")
	say(id.NodeID == 0 && id.ClusterID != 0, "the store belongs to a cluster but has no node id")
	say(id.NodeID > math.MaxUint32, "node id %d is too large", id.NodeID)
	say(id.StoreID != "" && !storeID.MatchString(id.StoreID), "store id %s is not 32 hexadecimal digits",
		printable([]byte(id.StoreID)))
	say(id.BirthVote != "" && !storeID.MatchString(id.BirthVote), "the bootstrap vote %s is not a store id",
		printable([]byte(id.BirthVote)))
	say((id.ClusterID == 0) != (id.ClusterName == ""),
		"cluster id %016x and name %s must both be set or both be empty", id.ClusterID,
		printable([]byte(id.ClusterName)))
	say(len(id.Peers) > 64, "%d peers: at most 64 can be stored", len(id.Peers))
	return what
}

// identity reads the key of the node and returns the number of shards, or 0 when it is not known.
func (v *verifier) identity() (uint64, error) {
	var id identity
	found, wrong := false, func(format string, args ...any) {
		v.find(Finding{Ordinal: None, Key: "shard 0 node", What: fmt.Sprintf(format, args...)})
	}
	known := true
	_, err := v.store.scan(v.ctx, nil, prefix(1, 0), func(k, val []byte) bool {
		if len(k) == 25 && k[8] == keyOver {
			v.quarantine(k, val)
			return true
		}
		if len(k) != 9 || k[8] != keyNode {
			v.find(Finding{Ordinal: None, Key: describeKey(k), What: "unknown node-level key"})
			return true
		}
		found = true
		if err := json.Unmarshal(val, &id); err != nil {
			wrong("cannot be decoded: %v", err)
			known = false
		}
		return true
	})
	if v.ctx.Err() != nil {
		return 0, v.ctx.Err()
	}
	switch {
	case err != nil:
		wrong("cannot be read: %v", err)
	case !found:
		wrong("is missing: this store was not created by Granary, or its creation was interrupted")
	case !known:
	case id.Format < 1 || id.Format > latestFormat:
		wrong("format %d: written by a later version", id.Format)
	case id.Shards == 0 || id.Shards&(id.Shards-1) != 0:
		wrong("%d shards: must be a power of two", id.Shards)
	default:
		for _, what := range id.wrong() {
			wrong("%s", what)
		}
		if id.GoArch != runtime.GOARCH {
			wrong("written on %s; replay on %s may round floats differently", id.GoArch, runtime.GOARCH)
		}
		if id.Format < floorFormat && (id.SplitOff > 0) != (id.Format == 2) {
			wrong("format %d is inconsistent with %d shards created by splits", id.Format, id.SplitOff)
		}
		v.findHalves(id.Shards, id.Shards+id.SplitOff)
		v.report.NodeID, v.report.Shards = id.NodeID, id.Shards+uint64(len(v.halves))
		v.several, v.peers, v.format = id.ClusterID != 0, len(id.Peers) > 0 || id.NodeID > 1, id.Format
		return id.Shards + id.SplitOff, nil
	}
	return 0, nil
}

// strayShards finds keys behind the last shard that are not the meta group's.
func (v *verifier) strayShards(n uint64) {
	for _, gap := range [][2][]byte{{prefix(n+1, 0), prefix(metaShard, 0)[:8]}, {prefix(metaShard+1, 0)[:8], nil}} {
		last, err := v.store.scan(v.ctx, gap[0], gap[1], func(k, _ []byte) bool {
			v.find(Finding{Ordinal: None, Key: describeKey(k),
				What: fmt.Sprintf("key of a nonexistent shard: the store has %d", n)})
			return v.report.Total < uint64(v.o.MaxFindings)
		})
		if err != nil && v.ctx.Err() == nil {
			v.find(Finding{Ordinal: None, Key: "after " + describeKey(last),
				What: fmt.Sprintf("cannot be read: %v", err)})
		}
	}
}
