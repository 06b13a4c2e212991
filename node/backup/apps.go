package backup

import (
	"math"
	"strings"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
)

// revisions finds the record of an app that an entity's turn has read. Restored without it, the entity would have
// dropped series that the app still serves, and would hold others under ids that the app gives out again.
type revisions struct {
	shards  []*Shard
	until   int64
	entries func(shard uint64, fn func(*entry.Reader) error) error

	// The first dependency fills these.
	table    routing.Table
	replayed map[revision]entry.Position
}

type revision struct {
	app  string
	time int64
}

// observed returns the position that a record depends on, or zero if there is none or a checkpoint has it.
func (v *revisions) observed(rec *entry.Record) (entry.Position, error) {
	time, err := entitykind.Revised(rec)
	if time != 0 && v.replayed == nil {
		err = v.load()
	}
	if time == 0 || err != nil {
		return entry.Position{}, err
	}
	name, _, _ := strings.Cut(string(rec.Key), "/")
	if p, ok := v.replayed[revision{name, time}]; ok {
		return p, nil
	}
	if home := v.table.Shard("", app.RegistryKind, name); time > min(v.until, v.shards[home-1].LastRecord) {
		return entry.Position{Lineage: home, Index: math.MaxUint64}, nil // it follows the end of its shard
	}
	return entry.Position{}, nil
}

func (v *revisions) load() error {
	v.table, v.replayed = tableOf(v.shards), map[revision]entry.Position{}
	for _, s := range v.shards {
		err := v.entries(s.ID, func(r *entry.Reader) error {
			for rec, err := range journal.Records(r) {
				if err != nil {
					return err
				} else if rec.Time > v.until {
					return errStop
				} else if rec.Kind == app.RegistryKind && rec.Type == entry.Input {
					v.replayed[revision{string(rec.Key), rec.Time}] =
						entry.Position{Lineage: s.ID, Index: r.Header.Index, Ordinal: rec.Ordinal}
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
