package actors

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/persistence"
)

// Guard compares this binary with the data of all shards of a node. It is safe for concurrent use.
type Guard interface {
	// Observe is called with the index of a shard that is about to lead.
	Observe(*persistence.Index)
	// Missing returns the kinds that have grains but are not in this binary. No shard leads then, because it would
	// dead-letter their sends and reminders, and expire their ids early.
	Missing() []Lack
	// Floor returns the oldest version of a kind that may run new turns, or 0 if any may.
	Floor(kind string) uint32
	// CheckState returns an error if a decoded state lacks something that was stored.
	CheckState(kind string, state proto.Message) error
}

func (v *versions) missingKinds() []Lack {
	if v.cfg.Guard == nil {
		return nil
	}
	return v.cfg.Guard.Missing()
}

func (v *versions) oldestRunnable(kind string) uint32 {
	if v.cfg.Guard == nil {
		return 0
	}
	return v.cfg.Guard.Floor(kind)
}
