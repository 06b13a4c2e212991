package actors

import (
	"slices"
	"strconv"

	"github.com/dustin/go-humanize/english"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// readLetter reads a dead letter, also a resolved one below the floor. A settlement never waits for the archive.
func (hr *historyReader) readLetter(r *Read) error {
	l := r.DeadLetter
	switch err := hr.letterInLog(l); {
	case !archived(err):
		r.archive = nil
		return err
	case r.settle != nil:
		return failf(NotOpen, "%s/%s #%d is not an open dead letter: it is already resolved, or never was one",
			l.Kind, l.Key, l.Seq)
	}
	if l.history == nil {
		l.history = &History{Kind: &grains.Definition{Name: l.Kind}, Key: l.Key, From: l.Seq, Limit: searched}
	}
	page := Read{History: l.history, archive: r.archive}
	err := hr.read(&page)
	if r.archive, r.Oldest = page.archive, page.Oldest; err != nil || r.NeedsArchive() {
		return err
	}
	return l.fromHistory(l.history)
}

// fromHistory fills in a resolved dead letter from a page of history that starts with it.
func (l *DeadLetter) fromHistory(h *History) error {
	if len(h.Records) == 0 || h.Records[0].Seq != l.Seq || h.Records[0].Type != entry.DeadLetter {
		return failf(NotFound, "%s/%s #%d is not a dead letter", l.Kind, l.Key, l.Seq)
	}
	if l.Record, l.Lineage = h.Records[0], h.Lineage; !h.More {
		l.Settled = dropped
	}
	seq := strconv.FormatUint(l.Seq, 10)
	marksRetry := func(a entry.Attribute) bool { return string(a.Name) == RetryHeader && string(a.Value) == seq }
	for i := range h.Records {
		if r := &h.Records[i]; slices.ContainsFunc(r.Headers, marksRetry) {
			l.Settled, l.RetriedAs, l.Became = retried, r.Seq, r.Type
		}
	}
	return nil
}

// readLetters finds open dead letters, or reads some.
func (hr *historyReader) readLetters(l *DeadLetters) (err error) {
	l.Lineage = hr.index.Lineage()
	if l.Read == nil {
		if l.Found, err = hr.index.DeadLetters.List(l.Kind, l.Prefix, l.After, l.Limit); err != nil {
			return failf(Corrupt, "shard %d: %w", hr.cfg.Shard, err)
		}
		return nil
	}
	for _, at := range l.Read {
		rec, err := hr.letterAt(at)
		if err != nil { // the others must be seen
			l.Summaries = append(l.Summaries, DeadLetterSummary{Reason: "cannot read the record: " + err.Error()})
			continue
		}
		sum := DeadLetterSummary{Event: rec.Event, Reason: string(rec.Reason)}
		if rec.Sender.Kind != "" {
			sum.Sender = rec.Sender.Kind + "/" + string(rec.Sender.Key)
		}
		l.Summaries = append(l.Summaries, sum)
	}
	return nil
}

// letterInLog reads one dead letter, and how it was settled, without the archive.
func (hr *historyReader) letterInLog(l *DeadLetter) error {
	l.Lineage = hr.index.Lineage()
	at, open, err := hr.index.DeadLetters.Get(l.Kind, l.Key, l.Seq)
	if err != nil {
		return failf(Corrupt, "shard %d: %w", hr.cfg.Shard, err)
	}
	if open {
		rec, err := hr.letterAt(at)
		l.Record, l.Open, l.Lineage = HistoryRecord{at.Index, rec}, true, hr.index.Splits.LineageOf(at.Index)
		return err
	}
	grain := persistence.AppendGrain(nil, "", l.Kind, l.Key)
	f := folder{replayer: hr.replayer, kind: &grains.Definition{Name: l.Kind}, key: []byte(l.Key),
		fetch: hr.index.Entries.Directory}
	head, err := hr.index.Heads.Get(grain)
	if err != nil {
		return f.fail(err)
	}
	if l.Seq == 0 || l.Seq > head.Seq {
		return failf(NotFound, "%s/%s has %s; #%d does not exist", l.Kind, l.Key,
			english.Plural(int(head.Seq), "record", ""), l.Seq)
	}
	_, above, err := hr.index.Snapshots.BySeq(grain, l.Seq)
	if err != nil {
		return f.fail(err)
	}
	start := above.Index
	if start == 0 {
		start = head.Last
	}
	tail, err := f.tail(start, l.Seq-1, l.Seq)
	if err != nil {
		return f.fail(err)
	}
	if tail[0].Type != entry.DeadLetter {
		if tail[0].Type == entry.Replacement {
			return failf(NotFound, "%s/%s #%d is a state replacement, not a dead letter", l.Kind, l.Key, l.Seq)
		}
		became := "applied"
		if tail[0].Type == entry.Void {
			became = "rejected"
		}
		return failf(NotFound, "%s/%s #%d is not a dead letter: its event was %s", l.Kind, l.Key, l.Seq, became)
	}
	l.Record, l.Lineage = tail[0], hr.index.Splits.LineageOf(tail[0].Index)
	if err := hr.readSettlement(l, head); err != nil {
		return f.fail(err)
	}
	return nil
}

// readSettlement finds out how a dead letter was settled. The settlement of a retry stands behind a record of the grain, in
// its entry, and so is found from the head backwards; where there is none, the dead letter was dropped.
func (hr *historyReader) readSettlement(l *DeadLetter, head persistence.Head) error {
	n, all := 0, true
	visit := func(index uint64, records []entry.Record) bool {
		var last *entry.Record
		for i := range records {
			switch r := &records[i]; {
			case r.Type.Numbered():
				last = r
			case r.Type == entry.Settlement && r.Seq == l.Seq && index >= l.Record.Index:
				l.Settled = string(r.Reason)
				if l.Settled == retried && last != nil {
					l.RetriedAs, l.Became = last.Seq, last.Type
				}
			}
		}
		n += len(records)
		all = n < searched
		return l.Settled == "" && all && index > l.Record.Index
	}
	err := persistence.Walk(hr.index.Entries.Directory, head.Last, "", l.Kind, []byte(l.Key), visit)
	if err == nil && l.Settled == "" && all {
		l.Settled = dropped
	}
	return err
}
