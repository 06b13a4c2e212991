package actors_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// redaction replaces a text by another of the same length in the records and the state of cart/a.
func (r *tieredRig) redaction(old, with string) actors.Redaction {
	edit := func(data []byte) []byte { return bytes.ReplaceAll(data, []byte(old), []byte(with)) }
	red := actors.Redaction{Read: r.shard.Applied(), State: func(s []byte) ([]byte, error) { return edit(s), nil }}
	records, err := r.scan(persistence.Filter{Kind: "cart"})
	r.must(err)
	var state []byte
	for _, rec := range records {
		if string(rec.Key) != "a" || rec.Type == entry.Redaction || !strings.Contains(textOf(&rec.Record), old) {
			continue
		}
		rec.Payload, rec.Reply = edit(rec.Payload), edit(rec.Reply)
		for i := range rec.Effects {
			rec.Effects[i].Payload = edit(rec.Effects[i].Payload)
		}
		red.Records = append(red.Records, entry.Placed{Index: rec.Index, Record: rec.Record})
		if rec.Type != entry.Snapshot {
			continue
		}
		if state = append(state, rec.Payload...); rec.Snapshot.Chunk == rec.Snapshot.Chunks {
			for i := range int(rec.Snapshot.Chunks) {
				red.Records[len(red.Records)-1-i].Snapshot.Digest = xxhash.Sum64(state)
			}
			state = nil
		}
	}
	return red
}

func textOf(rec *entry.Record) string {
	text := string(rec.Payload) + string(rec.Reply)
	for _, e := range rec.Effects {
		text += string(e.Payload)
	}
	return text
}

func (r *tieredRig) redacting(red actors.Redaction, want error) *actors.Settle {
	return writeCall(func(w actors.Writer) {
		if err := w.Redact(red); !errors.Is(err, want) {
			r.t.Errorf("the redaction returns %v, want %v", err, want)
		}
	})
}

// atEachStage redacts what write has journaled, wherever the floor is, and checks it before and after a restart.
func atEachStage(t *testing.T, write func(*tieredRig), old, with string, check func(*tieredRig)) {
	for _, stages := range []string{"redact", "redact restart", "seal redact", "seal redact restart", "redact seal",
		"redact seal seal restart"} {
		t.Run(stages, func(t *testing.T) {
			r := newTieredRig(t)
			write(r)
			for stage := range strings.FieldsSeq(stages) {
				switch r.w.now += 1000; stage {
				case "redact":
					r.step(r.redacting(r.redaction(old, with), nil))
				case "seal":
					r.seal(1000)
				case "restart":
					r.restart(cart(1))
				}
			}
			check(r)
		})
	}
}

func (r *tieredRig) pastState(seq uint64) *probev1.Reply {
	r.t.Helper()
	read, state := r.past("a", seq, 0), &probev1.Reply{}
	if r.must(proto.Unmarshal(read.Get.State, state)); read.Failed != actors.Folded {
		r.t.Fatalf("seq %d: %s", seq, read.Why)
	}
	return state
}

func TestRedactionReachesEveryReader(t *testing.T) {
	write := func(r *tieredRig) {
		for _, command := range []string{"add 1", "add 777", "random", "add 2"} {
			r.tell(actors.Folded, "a", command)
		}
		r.tell(actors.Folded, "b", "add 777")
	}
	atEachStage(t, write, "add 777", "add 000", func(r *tieredRig) {
		r.tell(actors.Folded, "a", "add 10")
		// The state replacement has seq 5. It keeps the count, which is no text.
		for seq, want := range map[uint64]uint64{1: 1, 2: 1, 3: 1, 5: 780, 6: 790} {
			if got := r.pastState(seq).Count; got != want {
				r.t.Errorf("the count at seq %d is %d, want %d", seq, got, want)
			}
		}
		scanned, err := r.scan(persistence.Filter{Kind: "cart"})
		r.must(err)
		for reader, records := range map[string][]actors.HistoryRecord{"scan": scanned,
			"history":      r.history("a", 0, 0, 100, false).History.Records,
			"newest first": r.history("a", 0, 0, 100, true).History.Records} {
			text := ""
			for _, rec := range records {
				if string(rec.Key) == "a" && rec.Type == entry.Input {
					text += textOf(&rec.Record)
				}
			}
			if strings.Contains(text, "777") || !strings.Contains(text, "add 000") {
				r.t.Errorf("%s: %q", reader, text)
			}
		}
		r.contains(textOf(&r.history("b", 0, 0, 1, false).History.Records[0].Record), "add 777")
	})
}

func TestRetryOfARedactedEventIsADuplicate(t *testing.T) {
	const event = "echo secret"
	batches := func(r *tieredRig, epoch uint64) []*actors.Batch {
		produced := r.commands("a", event)
		produced.Link, produced.Events[0].Sequence = &actors.Link{Producer: "p", Epoch: epoch}, 1
		return []*actors.Batch{r.asking("a", "id", event), produced}
	}
	write := func(r *tieredRig) {
		for _, b := range batches(r, 1) {
			r.step(b)
		}
	}
	atEachStage(t, write, "secret", "erased", func(r *tieredRig) {
		for i, b := range batches(r, 2) {
			r.step(b)
			got := b.Results[0]
			if got.Outcome != actors.Folded || !got.Deduplicated || b.Ask && !bytes.Contains(got.Reply, []byte("erased")) {
				r.t.Errorf("retry %d: %+v", i, got)
			}
		}
	})
}

func TestRedactionReachesRemindersAndDeadLetters(t *testing.T) {
	write := func(r *tieredRig) {
		r.tell(actors.DeadLettered, "a", "fail 100")
		r.tell(actors.Folded, "a", "remind 1")
	}
	atEachStage(t, write, " 100", " 007", func(r *tieredRig) {
		letter := &actors.DeadLetter{Kind: "cart", Key: "a", Seq: 1}
		r.finish(&actors.Read{DeadLetter: letter})
		r.contains(string(letter.Record.Payload), "fail 007")
		r.w.now += 2 * time.Hour.Microseconds()
		r.step(actors.Tick{})
		r.wantCount("a", 0, 7)
	})
}

func TestRedactionOfASnapshotWithSeveralChunks(t *testing.T) {
	const size = 600 << 10
	write := func(r *tieredRig) {
		r.tell(actors.Folded, "a", fmt.Sprint("size ", size))
		r.step(r.redacting(r.redaction("size", "size"), nil)) // it takes a snapshot at seq 2
		r.tell(actors.Folded, "a", "add 1")
	}
	atEachStage(t, write, "x", "y", func(r *tieredRig) {
		for _, seq := range []uint64{2, 3, 4} {
			if by := r.pastState(seq).By; by != strings.Repeat("y", size) {
				r.t.Errorf("seq %d has %d bytes: %.10s", seq, len(by), by)
			}
		}
		if red := r.redaction("y", "y"); red.Records[0].Snapshot.Chunks < 2 {
			r.t.Errorf("the snapshot has %d chunks", red.Records[0].Snapshot.Chunks)
		}
	})
}

func TestOutdatedRedactionIsRefused(t *testing.T) {
	for name, first := range map[string]func(*tieredRig) *actors.Settle{
		"redacted": func(r *tieredRig) *actors.Settle { return r.redacting(r.redaction("1", "0"), nil) },
		"deleted":  func(r *tieredRig) *actors.Settle { return r.deletion("a", actors.Folded) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newTieredRig(t)
			r.tell(actors.Folded, "a", "add 12")
			late := r.redaction("2", "0")
			r.step(first(r), r.redacting(late, actors.ErrOutdated))
			r.step(r.redacting(late, actors.ErrOutdated))
			r.restart(cart(1))
			r.step(r.redacting(late, actors.ErrOutdated))
		})
	}
}

// Scans cache what they derive from the log under its revision.
func TestLogRevisionChangesWithARedactionOrARestart(t *testing.T) {
	r := newTieredRig(t)
	revision := func() uint64 {
		extent, err := r.shard.Extent()
		r.must(err)
		return extent.LogRevision
	}
	first := revision()
	r.tell(actors.Folded, "a", "add 777")
	if revision() != first {
		t.Error("a turn has changed the revision")
	}
	r.step(r.redacting(r.redaction("add 777", "add 000"), nil))
	redacted := revision()
	r.restart(cart(1))
	if restarted := revision(); redacted == first || restarted == redacted || restarted == first {
		t.Errorf("the revisions are %d, then %d after a redaction and %d after a restart", first, redacted, restarted)
	}
}
