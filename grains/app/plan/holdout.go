package plan

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ExampleSalt is the salt with which a file's tests run. Only the id that a test gives an event can then hold it out,
// and does so in every run. A cluster draws longer salts.
const ExampleSalt = "example"

// HasHoldout reports whether a spec needs a salt.
func HasHoldout(s *appv1.Spec) bool {
	return slices.ContainsFunc(s.Decide, func(d *appv1.DecideSpec) bool { return d.Holdout > 0 })
}

// holdsOut chooses by a hash, so a retry, a preview and a backtest agree. The hash differs from the trainer's.
func (d *Decider) holdsOut(in Input) bool {
	if d.Holdout == 0 || in.ID == "" || in.History || d.isExample() && d.event.ID(in.Row) == "" {
		return false
	}
	return float64(d.holdoutHash(in)>>11) < d.Holdout*(1<<53)
}

func (d *Decider) isExample() bool { return string(d.salt.GetSecret()) == ExampleSalt }

func (d *Decider) holdoutHash(in Input) uint64 {
	first := d.salt.GetFirstVersion()
	if d.salt == nil || d.isExample() || cmp.Or(in.DecidedBy, first) < first {
		return xxhash.Sum64String("holdout " + CaseKey(d.event.app, d.event.Name, in.ID))
	}
	// An id is unique only within its owner. One that was held out must not work again with the next card.
	owner := in.Owner
	if _, entity, _ := SplitKey(owner); entity == Unowned {
		owner = ""
	}
	data := append(make([]byte, 0, 256), d.salt.Secret...)
	for _, part := range [...]string{owner, d.event.Name, in.ID} {
		data = binary.AppendUvarint(data, uint64(len(part)))
		data = append(data, part...)
	}
	sum := sha256.Sum256(data)
	return binary.BigEndian.Uint64(sum[:])
}
