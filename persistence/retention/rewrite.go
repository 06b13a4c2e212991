package retention

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"

	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
)

// Rewrite is the work on one segment.
type Rewrite struct {
	Segment segment.Info
	// Replacements are those of the segment's records. Load them before each attempt.
	Replacements persistence.Replacements

	plan  *plan
	marks map[string]uint64
	name  []byte
}

func (p *plan) newRewrite(s segment.Info) *Rewrite {
	return &Rewrite{Segment: s, plan: p, marks: map[string]uint64{}}
}

// Preserve calls save with the segment's records of a kind that only keeps its latest ones, except those that are too
// old anyway. Each is valid until the next. After an error, no further record of the kind expires in this pass.
func (w *Rewrite) Preserve(ctx context.Context, kind string, save func(iter.Seq[*entry.Record]) error) error {
	p, policy := w.plan, w.plan.kinds[kind]
	if !policy.GetLatestPerKey() || p.aged(policy, w.Segment) {
		return nil
	}
	src, err := p.Open(ctx, w.Segment)
	if err == nil && slices.Contains(src.Kinds(), kind) {
		failed := save(func(yield func(*entry.Record) bool) {
			err = eachRecord(ctx, src, 0, func(index uint64, r *entry.Record) bool {
				aged := p.agedAt(policy, w.Segment, index) || p.agedAt(p.historyPolicy(kind, r.Key), w.Segment, index)
				return r.Kind != kind || aged || yield(r)
			})
		})
		err = errors.Join(err, failed)
	}
	if err != nil {
		p.spare(kind)
	}
	return err
}

func (p *plan) spare(kind string) {
	delete(p.kinds, kind)
	maps.DeleteFunc(p.histories, func(grain string, _ history) bool {
		of, _ := persistence.CutGrain(grain)
		return of == kind
	})
}

// Edit decides about one record, for [segment.Rewrite].
func (w *Rewrite) Edit(index uint64, r *entry.Record) segment.Action {
	if len(r.Key) == 0 {
		return segment.Keep
	}
	p := w.plan
	w.name = persistence.AppendGrain(w.name[:0], r.Tenant, r.Kind, r.Key)
	e := p.erasures[string(w.name)]
	if index <= e.Through || (r.Type == entry.Erase || r.Type == entry.Redaction) && index <= e.At {
		if r.Type == entry.Tombstone {
			w.mark(persistence.ErasedTombstoneMark, index)
		}
		return segment.Drop
	}
	replaced := w.Replacements.Apply(index, r)
	marked := e.Mark(index, r)
	expired := w.expires(index, r)
	kept, dropped := w.editMessages(index, r)
	switch {
	case kept == 0 && (expired || r.Type == entry.CompactionMark):
		return segment.Drop
	case expired:
		decided.StorePayloads(r)
		persistence.KeepOnlyMessages(r)
		return segment.Replace
	case dropped > 0 || replaced || marked:
		return segment.Replace
	}
	return segment.Keep
}

func (w *Rewrite) expires(index uint64, r *entry.Record) bool {
	p := w.plan
	h, aged := p.histories[string(w.name)], p.agedAt(p.kinds[r.Kind], w.Segment, index)
	agedForApp := p.agedAt(p.historyPolicy(r.Kind, r.Key), w.Segment, index)
	if r.Type == entry.Answer && len(r.Reason) > 0 && (aged || agedForApp) { // it had no effect; its grain may not exist
		return true
	}
	if r.Type == entry.Answer || r.Type == entry.Settlement { // they go with the record that they refer to
		return h.through > 0 && r.Seq <= h.through && p.limits(r.Kind, r.Key, w.Segment)
	}
	if !h.expires(r) {
		dropped := p.filters(index, r)
		if dropped {
			w.markFiltered(index, r)
		}
		return dropped
	}
	if aged && r.Type.Numbered() {
		w.mark("kind/"+r.Kind, index)
	} else if agedForApp && r.Type.Numbered() {
		w.mark(groupMark(r.Kind, string(keyPrefix(r.Key))), index)
	} else if r.Type.Numbered() && p.kinds[r.Kind].GetLatestPerKey() {
		w.mark(supersededMark+"kind/"+r.Kind, index)
	}
	return true
}

func (w *Rewrite) editMessages(index uint64, r *entry.Record) (kept, dropped int) {
	for i := range r.Effects {
		switch stream := r.Effects[i].Stream; {
		case stream == "":
			continue
		case w.plan.obsolete(index, r, i):
			w.mark(supersededMark+"stream/"+stream, index)
		case w.plan.agedAt(w.plan.streams[stream], w.Segment, index):
			w.mark("stream/"+stream, index)
		case w.plan.agedAt(w.plan.messagePolicy(stream, r.Key), w.Segment, index):
			w.mark("stream/"+stream+"/"+string(keyPrefix(r.Key)), index)
			w.mark(supersededMark+"stream/"+stream, index) // a reader of all apps must not skip the others' messages
		default:
			kept++
			continue
		}
		r.Effects[i] = entry.DroppedEffect()
		dropped++
	}
	return kept, dropped
}
