package retention

import (
	"context"
	"crypto/sha256"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// messageKey identifies the messages that supersede each other.
type messageKey struct {
	// hash covers stream, grain and key. It is cryptographic because clients choose keys and a collision loses data.
	hash [16]byte
	// inherited messages are from before the shard was split off. Subscribers read them from the parent, which never
	// learns of later ones, so the two parts of the journal are compacted separately.
	inherited bool
}

// message is the latest sealed message of a key.
type message struct {
	at      persistence.Mark
	segment string
	expired bool // a tombstone past its age
}

func (p *plan) keyOf(index uint64, r *entry.Record, e *entry.Effect) messageKey {
	name := persistence.AppendGrain(append(append(make([]byte, 0, 256), e.Stream...), 0), r.Tenant, r.Kind, r.Key)
	sum := sha256.Sum256(append(append(name, 0), e.Token...))
	return messageKey{[16]byte(sum[:]), index <= p.SplitIndex}
}

func markOf(index uint64, r *entry.Record, effect int) persistence.Mark {
	return persistence.Mark{Index: index, Ordinal: r.Ordinal, Effect: uint32(effect)}
}

func (p *plan) keepsLatest(stream string) bool { return p.streams[stream].GetLatestPerKey() }

// surveyStreams finds the latest message of each key.
func (p *plan) surveyStreams(ctx context.Context, r *segment.Reader) error {
	if !slices.ContainsFunc(r.Streams(), p.keepsLatest) {
		return nil
	}
	return eachRecord(ctx, r, 0, func(index uint64, rec *entry.Record) bool {
		for i := range rec.Effects {
			e := &rec.Effects[i]
			if !p.keepsLatest(e.Stream) {
				continue
			}
			key := p.keyOf(index, rec, e)
			if older, ok := p.messages[key]; ok {
				p.superseded[older.segment] = true
			}
			old := rec.Time < p.Now-TombstoneAge(p.streams[e.Stream]).Microseconds()
			p.messages[key] = message{markOf(index, rec, i), r.Info().Name, old && e.Timer == grains.TombstoneMark}
		}
		return true
	})
}

// expireTombstones keeps a tombstone for as long as an ancestor or a lost segment may serve a value of its key.
func (p *plan) expireTombstones() {
	for key, m := range p.messages {
		if !m.expired {
			continue
		}
		if _, inherited := p.messages[messageKey{key.hash, true}]; inherited || p.afterLoss(m.at.Index) {
			m.expired = false
			p.messages[key] = m
		} else {
			p.superseded[m.segment] = true
		}
	}
}

// obsolete reports whether latest-per-key drops a message.
func (p *plan) obsolete(index uint64, r *entry.Record, effect int) bool {
	e := &r.Effects[effect]
	if !p.keepsLatest(e.Stream) {
		return false
	}
	latest, at := p.messages[p.keyOf(index, r, e)], markOf(index, r, effect)
	return at.Less(latest.at) || at == latest.at && latest.expired
}
