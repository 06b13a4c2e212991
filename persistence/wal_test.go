package persistence

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
)

// paddedFile writes a WAL as the first release did: zeros follow each write up to the end of its page.
type paddedFile struct {
	vfs.File
	offset int
}

func (f *paddedFile) Write(p []byte) (int, error) {
	_, err := f.WriteAt(slices.Concat(p, make([]byte, -(f.offset+len(p))&4095)), int64(f.offset))
	f.offset += len(p)
	return len(p), err
}

// reused counts log files that are used again.
type reused struct {
	vfs.FS
	times int
	pad   bool
}

func (r *reused) ReuseForWrite(oldname, newname string, what vfs.DiskWriteCategory) (vfs.File, error) {
	r.times++
	f, err := r.FS.ReuseForWrite(oldname, newname, what)
	if err == nil && r.pad {
		f = &paddedFile{File: f}
	}
	return f, err
}

// TestPowerCutInAReusedLog: what was synced to a log that is used again is there when the power fails, and what its file had before is not.
func TestPowerCutInAReusedLog(t *testing.T) {
	t.Run("plain", func(t *testing.T) { testPowerCutInAReusedLog(t, false) })
	t.Run("padded", func(t *testing.T) { testPowerCutInAReusedLog(t, true) })
}

func testPowerCutInAReusedLog(t *testing.T, pad bool) {
	mem := vfs.NewCrashableMem()
	fs := &reused{FS: mem, pad: pad}
	s, err := Open(Options{Dir: "data", FS: fs, Shards: 2, CacheBytes: 1 << 20, GatherBytes: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	l, random := openLog(t, s), newRand(39)
	for i := uint64(1); i <= 600; i++ {
		b := s.NewBatch()
		if err := l.Append(b, []*raftpb.Entry{raftEntry(i, 1, string(make([]byte, random.IntN(6000))))}); err != nil {
			t.Fatal(err)
		}
		if err := l.SetHard(b, 1, 1, i-1); err != nil {
			t.Fatal(err)
		}
		if err := b.Commit(pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if i%20 != 0 {
			continue
		}
		after := openStore(t, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: random.IntN(101), RNG: random}))
		if last, _ := openLog(t, after).LastIndex(); last != i {
			t.Errorf("the log ends at %d; %d entries were synced", last, i)
		}
		if err := after.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if fs.times < 10 {
		t.Errorf("log files were used again %d times", fs.times)
	}
}
