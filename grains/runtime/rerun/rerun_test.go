package rerun_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/grains/runtime/undo"
	"github.com/granary-dev/granary/internal/entry"
)

func TestApplyUndoesRejections(t *testing.T) {
	type words = *fieldmaskpb.FieldMask
	calls := 0
	add := func(t *grains.Turn, s words, e *wrapperspb.StringValue) error {
		calls++
		s.Paths = append(s.Paths, e.Value)
		switch e.Value {
		case "reject":
			s.Paths[0] = "overwritten"
			return grains.Reject("as told")
		case "delete":
			t.Delete()
		}
		return nil
	}
	kind := grains.Kind[words]{Name: "words", Version: 1, Handlers: grains.Handlers[words]{grains.On(add)}}.MustDefine()
	choices := slices.Concat(slices.Repeat([]string{"reject", "a", "b", strings.Repeat("c", 500)}, 50), []string{"delete"})
	random, state := rand.New(rand.NewPCG(1, 2)), &fieldmaskpb.FieldMask{}
	var log undo.Log
	var want []string
	const events = 2000
	for seq := range uint64(events) {
		word := choices[random.IntN(len(choices))]
		payload, _ := proto.Marshal(wrapperspb.String(word))
		record := &entry.Record{Type: entry.Input, Seq: seq + 1, Event: "StringValue", Payload: payload}
		_, err := rerun.Apply(new(grains.Runner).Run, kind, state, &log, 1, record)
		clear(payload) // readers reuse their buffers
		if word == "delete" {
			want = nil
		} else if word != "reject" {
			want = append(want, word)
		}
		if err != nil || !slices.Equal(state.Paths, want) {
			t.Fatalf("seq %d: %d words, want %d: %v", record.Seq, len(state.Paths), len(want), err)
		}
	}
	if calls > 2*events {
		t.Errorf("%d calls for %d events", calls, events)
	}
}
