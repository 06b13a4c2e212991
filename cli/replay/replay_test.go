package replay_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/cli/commands"
	"github.com/granary-dev/granary/cli/replay"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/archive"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func TestReplayEqualsRecount(t *testing.T) {
	t.Parallel()
	old, s := standalone(t, tills(wrongSale), 4), newShop()
	fixed := old.with(t, tills(wrongSale, fixedSale))
	compare := func(when string, sources ...string) {
		t.Helper()
		counts, want := s.recount()
		for _, source := range sources {
			expect(t, when+source, fixed.replay("till"+source, ""), counts, want)
			expect(t, when+source+" in parts", fixed.inParts(7, "till"+source, ""), counts, want)
			same := old.replay("till --exit-code"+source, "")
			if source != "" {
				same.UnverifiedStates = 0
			}
			expect(t, when+source+" unchanged", same, replay.Counts{Grains: counts.Grains, Events: counts.Events}, tally{})
		}
	}
	old.publish(s.sell(300)...)
	compare("unsealed", "", old.backUp())
	old.seal()
	compare("sealed", "", old.fromArchive())

	old.publish(s.sell(100)...)
	old.must("shard split 2")
	old.publish(s.close(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12)...)
	old.publish(s.sell(100)...)
	old.must("shard split 5")
	old.publish(s.sell(100)...)
	compare("split and deleted", "", old.backUp())
	old.seal()
	compare("erased", "", old.fromArchive(), old.backUp())

	counts, want := s.recount()
	old.publish(s.sell(50)...)
	compare("partly sealed", "")
	expect(t, "the sealed part", fixed.replay("till"+old.fromArchive(), ""), counts, want)
	fixed.fails("replay till"+old.fromArchive(), 0, "only sealed history", "covers 6 shards")

	t.Run("text", func(t *testing.T) {
		wrong, right := s.balances("till/0")
		fixed.with(t, fixed.catalog).fails("replay till --exit-code --examples 1000", commands.ExitFailed,
			"under till version 2", "till.large", fmt.Sprintf("balance: \"%d\" → \"%d\"", wrong, right),
			`reason: + "too many items"`, `to: - "probe/sales"`, "payload.value: + ")
	})
	t.Run("edited without a new version", func(t *testing.T) {
		edited := old.with(t, tills(fixedSale))
		counts, want := s.recount()
		expect(t, "cluster", edited.replay("till", ""), counts, want)
		got := edited.replay("till"+old.backUp(), "")
		if n := got.tally()["state changed"]; n == 0 || n > want["state changed"] ||
			n+int(got.UnverifiedStates) < want["state changed"] {
			t.Errorf("%d states differ and %d are unverified, but %d changed", n, got.UnverifiedStates, want["state changed"])
		}
	})
	t.Run("failing handlers", func(t *testing.T) { testFailingHandlers(t, old, s) })
	t.Run("a part reads its share", func(t *testing.T) { testShare(t, old) })
	t.Run("damaged archive", func(t *testing.T) { testDamage(t, old.with(t, old.catalog)) })
	t.Run("expired", func(t *testing.T) {
		r := old.with(t, old.catalog)
		r.must("retention set --kind till --before 0s")
		r.seal()
		r.publish(s.sell(400)...)
		r.fails("replay till", commands.ExitFailed, "history has expired on 6 shards", "the result is partial")
		r.must("retention set --kind till --forever")
		r.seal()
		for _, source := range []string{"", r.fromArchive()} {
			got := r.replay("till"+source, "")
			if got.exit != commands.ExitFailed || got.IncompleteGrains < 50 || got.Events == 0 || len(got.Differences) > 0 {
				t.Errorf("%s: %+v", source, got)
			}
		}
	})
}

func testFailingHandlers(t *testing.T, old *rig, s *shop) {
	on := func(key string, fault func() error) *rig {
		return old.with(t, tills(wrongSale, func(t *grains.Turn, s *probev1.Probe, e *sale) error {
			if t.Key() == key {
				return fault()
			}
			return wrongSale(t, s, e)
		}))
	}
	panics := on("20", func() error { panic("out of \x1b[2J stock") })
	panics.fails("replay till", commands.ExitFailed, "failure till/20", `panicked: out of \u001b[2J stock`,
		"fails: replay_test.go:", "fails on 1 grain", "no differences in what could be compared")
	counts, _ := s.recount()
	if got := panics.replay("till", ""); got.SkippedEvents == 0 || got.Events+got.SkippedEvents+1 != counts.Events {
		t.Errorf("%+v, want %d events in all", got.Counts, counts.Events)
	}
	on("21", func() error { return errors.New("no price") }).fails("replay till", commands.ExitFailed, "no price")
	on("22", func() error { <-t.Context().Done(); return nil }).fails("replay till --turn-limit 500ms",
		commands.ExitFailed, "till/22, seq ", "Append did not return within 500ms")
}

// metered records which objects are read.
type metered struct {
	archive.Store
	shards sync.Map
}

func (m *metered) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	m.shards.Store(strings.Split(name, "/")[1], true)
	return m.Store.Get(ctx, name, offset, length)
}

func testShare(t *testing.T, r *rig) {
	store := &metered{Store: archive.NewDir(vfs.Default, r.archive)}
	source, err := replay.OpenArchive(t.Context(), store)
	check(t, err)
	kind, _ := r.catalog.Kind("till")
	_, err = replay.Run(t.Context(), source, replay.Options{Catalog: r.catalog, Kind: kind, Part: replay.Part{I: 4, N: 4}})
	check(t, err)
	for shard, want := range map[string]bool{"1": false, "3": false, "4": true} {
		if _, read := store.shards.Load(shard); read != want {
			t.Errorf("part 4/4 read shard %s: %v", shard, read)
		}
	}
}

func testDamage(t *testing.T, r *rig) {
	dirs, _ := filepath.Glob(filepath.Join(r.archive, "*"))
	copied := func() (dir, flag string) {
		dir = t.TempDir()
		check(t, os.CopyFS(dir, os.DirFS(dirs[0])))
		return dir, " --archive file://" + dir
	}
	// Without any one segment, a replay fails or says that the history ends earlier.
	dir, flag := copied()
	whole := r.replay("till"+flag, "")
	paths, _ := filepath.Glob(filepath.Join(dir, "[345]", "*.seg"))
	refused := 0
	for _, path := range paths {
		data, err := os.ReadFile(path)
		check(t, errors.Join(err, os.Remove(path)))
		if _, errs, exit := r.run("replay till"+flag, ""); exit != 0 && strings.Contains(errs, "lacks") {
			refused++
		} else if got := r.replay("till"+flag, ""); got.Events != whole.Events &&
			!got.SealedOnly.Earliest.Before(whole.SealedOnly.Earliest) {
			t.Errorf("without %s: %+v", path, got)
		}
		check(t, os.WriteFile(path, data[:len(data)/2], 0o600))
		r.fails("replay till"+flag, commands.ExitFailed, filepath.Base(path), "corrupt")
		check(t, os.WriteFile(path, data, 0o600))
	}
	if refused == 0 {
		t.Error("no missing segment was refused")
	}
	check(t, os.RemoveAll(filepath.Join(dir, "3")))
	r.fails("replay till"+flag, 0, "the archive has nothing of 1 shard (3)")
	check(t, os.CopyFS(filepath.Join(dir, "other"), os.DirFS(dirs[0])))
	r.fails("replay till"+flag, commands.ExitFailed, "several clusters")
	r.fails("replay till --archive file://"+t.TempDir(), commands.ExitFailed, "no sealed history")
}

// notes returns a catalog with a kind that appends texts, and also replies with, publishes and sends each.
func notes[M proto.Message](wrap func(string) M, text func(M) string, aliases map[string]proto.Message,
) *grains.Catalog {
	write := func(t *grains.Turn, s *wrapperspb.StringValue, e M) error {
		if text(e) == "fail" {
			return errors.New("as told")
		}
		s.Value += text(e)
		t.Reply(wrap(s.Value))
		t.Publish("notes", wrap(s.Value))
		if t.Key() != "all" {
			t.Send("note/all", e)
		}
		return nil
	}
	return catalogOf(grains.Kind[*wrapperspb.StringValue]{Name: "note", Version: 1, SnapshotEvery: 3, Aliases: aliases,
		Streams: []string{"notes"}, Handlers: grains.Handlers[*wrapperspb.StringValue]{grains.On(write)}}.MustDefine())
}

func TestRepairsRenamesAndExpiredMessages(t *testing.T) {
	t.Parallel()
	var broken atomic.Bool
	r := standalone(t, notes(wrapperspb.String, func(e *wrapperspb.StringValue) string {
		if broken.Load() && e.Value == "d" {
			return "?"
		}
		return e.Value
	}, nil), 2)
	write := func(grain string, texts ...string) {
		for _, text := range texts {
			r.publish(event(grain, wrapperspb.String(text)))
		}
	}
	write("note/1", "a", "b", "c", "d")
	write("note/2", "a", "b", "c", "d")
	testkit.Eventually(t, "the sends are delivered", func() bool { return r.replay("note", "").Events == 16 })
	broken.Store(true) // a failed turn restores the state by a replay, which suspends the grain
	write("note/1", "fail")
	write("note/2", "fail")
	broken.Store(false)
	r.must("grain repair note/1")
	write("note/1", "e")
	testkit.Eventually(t, "the send is delivered", func() bool { return r.replay("note", "").Events == 18 })
	counts := replay.Counts{Grains: 3, Events: 18}
	expect(t, "repaired", r.replay("note", ""), counts, tally{})

	r.must("grain repair note/2 --reset")
	expect(t, "reset", r.replay("note", ""), counts, tally{"state changed": 1})
	r.fails("replay note", 0, "replaced at seq 6", `value: "abc" → "abcd"`)
	r.must("grain delete note/2 --yes")
	counts = replay.Counts{Grains: 2, Events: 14}

	bytesNotes := func(aliases map[string]proto.Message) *rig {
		return r.with(t, notes(func(s string) *wrapperspb.BytesValue { return wrapperspb.Bytes([]byte(s)) },
			func(e *wrapperspb.BytesValue) string { return string(e.Value) }, aliases))
	}
	renamed := bytesNotes(map[string]proto.Message{"google.protobuf.StringValue": &wrapperspb.BytesValue{}})
	expect(t, "renamed", renamed.replay("note", ""), counts, tally{})
	bytesNotes(nil).fails("replay note", commands.ExitFailed, "no handler for google.protobuf.StringValue")

	r.must("retention set --stream notes --latest")
	r.seal()
	expect(t, "compacted stream", r.replay("note", ""), counts, tally{})
	counts.ExpiredMessages = 12
	expect(t, "compacted stream, renamed", renamed.replay("note", ""), counts, tally{})
}

func TestUsage(t *testing.T) {
	r := &rig{t: t, catalog: tills(wrongSale)} // each line fails before it connects
	for line, want := range map[string]string{
		"":                                      "takes KIND",
		"till --part 0/2":                       "I from 1 to N",
		"till --part 3/2":                       "I from 1 to N",
		"till --archive=":                       "--archive is empty",
		"till --archive gs://b":                 "invalid storage URL",
		"till --archive file:///a --target a:1": "choose one",
		"till --backup 1":                       "--from-backup",
		"till --parallel 0":                     "at least 1",
		"till --examples -1":                    "--examples",
		"till --policy p.yaml":                  "does not apply",
	} {
		r.fails("replay "+line, commands.ExitUsage, want)
	}
	r.fails("replay tills", commands.ExitFailed, `no kind "tills"; it has probe, till`)
}

func FuzzParts(f *testing.F) {
	for _, text := range []string{"1/1", "2/3", "7/7", "4294967295/4294967295", "0/0", "1/", "+1/2", "1/2/3"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := replay.ParsePart(text)
		if err != nil {
			return
		}
		h, next := p.Hashes(), replay.Part{I: p.I%p.N + 1, N: p.N}.Hashes()
		if h.First > h.Last || h.Last+1 != next.First || (h.Last == math.MaxUint64) != (p.I == p.N) {
			t.Errorf("part %v has %v, and the next %v", p, h, next)
		}
	})
}
