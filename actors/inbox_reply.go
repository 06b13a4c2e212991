package actors

import (
	"fmt"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// farBehind is how many records a grain has behind an event before its answer is taken for a late one, and a snapshot is
// looked for to begin the search at.
const farBehind = 64

// answerTo takes the reply to an event in, which is in proposals.rec but for whom it is for. It is no turn, and
// never refused: one that comes too late, or for nothing, is journaled with the reason and has no effect.
func (ib *inbox) answerTo(m *Sent, fx *Effects) error {
	rec := &ib.proposals.rec
	rec.Type, rec.Kind, rec.Key = entry.Answer, m.Kind, m.Key
	at := asked{kind: m.Kind, key: string(m.Key)}
	var why string
	to, seq, err := grains.ParseToken(string(m.Token))
	if err != nil || to != (grains.Ref{Kind: at.kind, Key: at.key}) {
		why = "the reply token matches no event of this grain"
	} else {
		rec.Seq, at.seq = seq, seq
		if why, err = ib.unanswerable(at, grains.TokenStamp(string(m.Token)), fx); err != nil {
			return fmt.Errorf("shard %d: cannot deliver the reply to %s/%s seq %d: %w", ib.cfg.Shard, at.kind, at.key,
				seq, err)
		}
	}
	ib.proposals.room(fx)
	rec.Reason = []byte(why)
	ib.proposals.append(rec)
	if why == "" {
		ib.asks.uncommitted[at] = ib.proposals.next
		delete(ib.asks.deferred, at)
		ib.proposals.open.answers = append(ib.proposals.open.answers, at)
		ib.Stats.Answers++
	}
	return nil
}

// unanswerable tells why a reply to an event has no effect; "" when it has one. The event of a true token is committed,
// for the token left its turn by a send; where there is one log, it is at least proposed.
func (ib *inbox) unanswerable(at asked, stamp int64, fx *Effects) (why string, err error) {
	const before = "the event was already answered"
	if ib.asks.uncommitted[at] != 0 {
		return before, nil
	}
	d, ok := ib.asks.deferred[at]
	if ok && d.stamp == stamp &&
		d.time >= ib.time-ib.idWindow && (d.index <= ib.Applied() || ib.cfg.OneLog && d.index < ib.proposals.next) {
		return "", nil
	}
	grain := persistence.AppendGrain(nil, "", at.kind, at.key)
	head, err := ib.index.Heads.Get(grain)
	if err != nil {
		return "", err
	}
	deleting := ib.cache.deleting(at.kind, at.key)
	if deleting {
		head = persistence.Head{}
	}
	a := ib.cache.grains[at.kind][at.key]
	if a != nil && at.seq > head.Seq && ib.cfg.OneLog { // on its way, and so in memory
		if a.last == ib.proposals.next {
			ib.proposals.flush(fx)
		}
		head.Seq, head.Last = a.seq, a.last
	}
	if at.seq > head.Seq {
		return fmt.Sprintf("the grain has %d records", head.Seq), nil
	}
	start := head.Last
	if head.Seq-at.seq > farBehind && !deleting {
		_, above, err := ib.index.Snapshots.BySeq(grain, at.seq)
		if err != nil {
			return "", err
		}
		if above.Index != 0 {
			start = above.Index
		}
	}
	var event *entry.Record
	visit := func(_ uint64, records []entry.Record) bool {
		for i := range records {
			if r := &records[i]; r.Type.Numbered() && r.Seq == at.seq {
				found := *r
				event = &found
			}
		}
		return event == nil
	}
	err = persistence.Walk(ib.proposals.fetch, start, "", at.kind, []byte(at.key), visit)
	if archived(err) {
		if event, _, err = ib.index.Receipts.Outcome(grain, at.seq); err == nil && event == nil {
			return "the event's turn did not defer its reply, or is older than the deduplication window", nil
		}
	}
	switch {
	case err != nil:
		return "", err
	case event == nil:
		return "", fmt.Errorf("%w: record %d not found", entry.ErrCorrupt, at.seq)
	case !defers(event):
		return "the event's turn did not defer its reply", nil
	case rerun.TokenStamp(event) != stamp:
		return "the grain that deferred the reply was deleted", nil
	case deleting: // the index has only replies of the deleted grain
		return "", nil
	case event.Time < ib.time-ib.idWindow:
		return "the event is older than the deduplication window, so its reply can no longer be requested", nil
	}
	if _, _, ok, err := ib.index.Replies.Find(grain, at.seq, event.Time, ib.time); err != nil || ok {
		return before, err
	}
	return "", nil
}
