package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/persistence/chunk"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// files of a node's data folder that have an ending, the largest first.
func (c *three) files(node int, ending string) (paths []string) {
	c.t.Helper()
	paths, err := filepath.Glob(filepath.Join(c.dirs[node], "*"+ending))
	if err != nil || len(paths) == 0 {
		c.t.Fatalf("no %s in %s: %v", ending, c.dirs[node], err)
	}
	return paths
}

// largestWAL returns a node's WAL with the most records, and where they end. Zeros or recycled bytes may follow.
func (c *three) largestWAL(node int) (path string, size int64) {
	c.t.Helper()
	for _, p := range c.files(node, ".log") {
		data, readErr := os.ReadFile(p)
		number, nameErr := strconv.ParseUint(strings.TrimSuffix(filepath.Base(p), ".log"), 10, 32)
		intact, _, err := chunk.Intact(bytes.NewReader(data), int64(len(data)), uint32(number))
		if err := errors.Join(readErr, nameErr, err); err != nil {
			c.t.Fatal(err)
		}
		if intact > size {
			path, size = p, intact
		}
	}
	return path, size
}

// flip turns one bit of a file around, as the disk might do it below a node that runs or is stopped.
func (c *three) flip(path string, at int64) {
	c.t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		c.t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err := f.ReadAt(b[:], at); err != nil {
		c.t.Fatal(err)
	}
	b[0] ^= 1 << rand.N(8)
	if _, err := f.WriteAt(b[:], at); err != nil {
		c.t.Fatal(err)
	}
	c.t.Logf("a bit is flipped at %d of %s", at, filepath.Base(path))
}

// stop ends all nodes as an operator does.
func (c *three) stop() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	for i, p := range c.procs {
		if p != nil {
			if err := p.Shutdown(ctx); err != nil {
				c.t.Errorf("stop of node %d: %v", i+1, err)
			}
			c.procs[i] = nil
		}
	}
}

// whole reads all data folders with the independent reader.
func (c *three) whole() {
	c.t.Helper()
	for i, dir := range c.dirs {
		r, err := verify.Run(c.t.Context(), verify.Options{Dir: dir, Catalog: catalog.Builtin()})
		if err != nil {
			c.t.Fatalf("verify of node %d: %v", i+1, err)
		}
		for _, f := range r.Findings {
			c.t.Errorf("verify of node %d: %v", i+1, f)
		}
		if len(r.Records) == 0 {
			c.t.Errorf("verify of node %d saw no records", i+1)
		}
	}
}

// logged keeps what a node logs from warnings on.
func (c *three) logged(node int) *lines {
	log := &lines{}
	before := c.change
	c.change = func(i int, o *ProcessOptions) {
		if before != nil {
			before(i, o)
		}
		if i == node {
			o.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		}
	}
	return log
}

// entryPlace finds the table block of a stopped node that has a shard's oldest or newest log entry with data.
func (c *three) entryPlace(node int, shard uint64, newest bool) (path string, at int64) {
	c.t.Helper()
	db, err := pebble.Open(c.dirs[node], &pebble.Options{ReadOnly: true, FormatMajorVersion: pebble.FormatNewest, Logger: silent{}})
	if err != nil {
		c.t.Fatal(err)
	}
	lower := append(binary.BigEndian.AppendUint64(nil, shard), 0x01)
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: append(lower[:8:8], 0x02)})
	if err != nil {
		c.t.Fatal(err)
	}
	ok, step := it.First(), it.Next
	if newest {
		ok, step = it.Last(), it.Prev
	}
	for ok && len(it.Value()) < 200 {
		ok = step()
	}
	if !ok {
		c.t.Fatal("no entry has data")
	}
	key := bytes.Clone(it.Key())
	levels, err := db.SSTables()
	err = errors.Join(err, it.Close(), db.Close())
	if err != nil {
		c.t.Fatal(err)
	}
	tables := slices.Concat(levels...)
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return cmp.Compare(b.LargestSeqNum, a.LargestSeqNum) })
	for _, table := range tables {
		path = filepath.Join(c.dirs[node], table.BackingSSTNum.String()+".sst")
		end, err := blockEnd(path, key)
		if err != nil {
			c.t.Fatal(err)
		}
		if end > 0 {
			return path, int64(end) - block.TrailerLen - 1
		}
	}
	c.t.Fatal("the entry is in no table")
	return "", 0
}

// blockEnd returns the offset after the block with a key, or 0. It uses the index, because a block may be compressed.
func blockEnd(path string, key []byte) (uint64, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	options := &pebble.Options{}
	options.EnsureDefaults()
	table, err := sstable.NewMemReader(data, options.MakeReaderOptions())
	if err != nil {
		return 0, err
	}
	defer table.Close()
	it, err := table.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return 0, err
	}
	defer it.Close()
	found := it.SeekGE(key, 0)
	if found == nil || !bytes.Equal(found.K.UserKey, key) {
		return 0, it.Error()
	}
	return table.EstimateDiskUsage([]byte{}, key, sstable.NoReadEnv)
}

// silent is a logger of a store for nobody.
type silent struct{}

func (silent) Infof(string, ...any)  {}
func (silent) Errorf(string, ...any) {}
func (silent) Fatalf(string, ...any) {}

// TestFlippedBitInATable: one bit of an entry in a follower's table is flipped in the file: in the newest entry, which the node
// reads when it starts; and in the oldest, which it reads only when replicas are compared, while it is stopped or while it runs.
// The node finds it by itself, names shard and file, and the index where it is known, and is given another replica; the others go on meanwhile, nothing is
// lost, and in the end all folders are whole.
func TestFlippedBitInATable(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name            string
		newest, running bool
		says            string
	}{
		// What stands behind the log may be in the same block; and where the newest entry is too short to be found in the file, the one
		// that is flipped is read first when replicas are compared. A merge of tables in the background may read it before that, and knows of
		// no index.
		{"at start", true, false, `shard=1 error="(consistency check: )?(shard 1( index [0-9]+)?: )?corrupt: .*`},
		{"when compared", false, false,
			`error="((consistency check|outbox): shard 1 index [0-9]+|shard 1): corrupt: .*`},
		{"while it runs", false, true,
			`error="((consistency check|outbox): shard 1 index [0-9]+|shard 1): corrupt: .*`},
	} {
		simtime.Run(t, test.name, func(t *testing.T) {
			flipsInATable(t, test.newest, test.running, test.says)
		})
	}
}

// runsWith is as entryPlace, and starts the node: the table is still there then.
func (c *three) runsWith(node int, shard uint64, newest bool) (path string, at int64) {
	for {
		path, at = c.entryPlace(node, shard, newest)
		c.start(node)
		c.settled(3)
		if _, err := os.Stat(path); err == nil {
			return path, at
		}
		c.kill(node)
	}
}

// withTables is a cluster whose first shard has ten entries at least, and which reads what it needs from its tables.
func withTables(t *testing.T, agree time.Duration) *three {
	c := newThree(t, 3, 2) // the keys of the second lie between those of the first and of the meta group, without which no node starts
	c.agree = agree
	c.change = func(_ int, o *ProcessOptions) { o.CacheBytes = 1 }
	c.start(0, 1, 2)
	c.settled(3)
	for i := range 10 { // an entry each, at least
		c.count(0, i*300, 300)
	}
	return c
}

// flipsInATable is one such node.
func flipsInATable(t *testing.T, newest, running bool, says string) {
	c := withTables(t, 100*time.Millisecond)
	bad, leader := c.follower(1)
	c.same()
	old := c.replica(bad, 1)
	log := c.logged(bad)
	defer func() {
		if t.Failed() {
			t.Log(log.String())
		}
	}()
	c.kill(bad)
	c.start(bad) // what was in the log is in a table now
	c.kill(bad)
	place := c.entryPlace
	if running {
		place = c.runsWith
	}
	path, at := place(bad, 1, newest)
	c.flip(path, at)
	if !running {
		c.start(bad)
	}
	c.count(leader, 3000, 20)
	c.rebuilt(bad, 1, old)
	if text := log.String(); !regexp.MustCompile(says + regexp.QuoteMeta(filepath.Base(path))).MatchString(text) {
		t.Errorf("the log does not say %s", says)
	}
	c.count(bad, 3020, 30)
	for by := range 3 {
		if got := c.total(by); got != 3050 {
			t.Errorf("node %d knows %d events, 3050 were acknowledged", by+1, got)
		}
	}
	c.stop()
	c.whole()
}

// TestFlippedBitInALog: one bit of a node's write-ahead log is flipped while it is stopped. It logs which
// file, comes back as another node and gets everything from its peers.
func TestFlippedBitInALog(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 1)
		c.start(0, 1, 2)
		c.settled(3)
		c.count(0, 0, 2000)
		bad, leader := c.follower(1)
		c.kill(bad)
		path, size := c.largestWAL(bad)
		c.flip(path, size/2)
		log := c.logged(bad)
		c.count(leader, 2000, 20)
		c.start(bad)
		says(t, log.String(), filepath.Base(path), "is corrupt at offset")
		c.settled(3)
		c.kill(leader)
		c.count(bad, 2020, 30)
		if got := c.total(bad); got != 2050 {
			t.Errorf("%d events are known, 2050 were acknowledged", got)
		}
		c.start(leader)
		c.settled(3)
		c.stop()
		c.whole()
	})
}
