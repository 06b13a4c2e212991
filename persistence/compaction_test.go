package persistence

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// backloggedDB always has a compaction waiting, and declines the next few grants.
type backloggedDB struct{ allowed, declines, started int }

func (d *backloggedDB) GetAllowedWithoutPermission() int { return d.allowed }

func (d *backloggedDB) GetWaitingCompaction() (bool, pebble.WaitingCompaction) {
	return true, pebble.WaitingCompaction{}
}

func (d *backloggedDB) Schedule(pebble.CompactionGrantHandle) bool {
	if d.declines > 0 {
		d.declines--
		return false
	}
	d.started++
	return true
}

func TestCompactionScheduler(t *testing.T) {
	db, s := &backloggedDB{allowed: 1}, &compactionScheduler{found: &damageFound{}}
	s.Register(1, db)
	for _, step := range []struct {
		name   string
		do     func()
		starts int
	}{
		{"first grant", s.grant, 1},
		{"at the limit", s.grant, 0},
		{"limit rises", func() { db.allowed = 3; s.UpdateGetAllowedWithoutPermission() }, 2},
		{"one ends", s.Done, 1},
		{"grant declined", func() { db.declines = 1; s.Done() }, 1},
		{"corruption", func() { s.found.note(pebble.ErrCorruption); s.Done(); s.Done() }, 0},
		{"repaired", s.resume, 2},
		{"closed", func() { s.Unregister(); s.Done() }, 0},
	} {
		db.started = 0
		step.do()
		s.granting.Wait()
		if db.started != step.starts {
			t.Fatalf("%s: %d compactions started, want %d", step.name, db.started, step.starts)
		}
	}
}
