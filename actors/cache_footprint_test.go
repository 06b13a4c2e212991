package actors

import (
	"fmt"
	"runtime"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

func TestFootprintIsCloseToTheHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	messages, texts := &accountv1.Account{}, &accountv1.Account{}
	entries := &structpb.Struct{Fields: map[string]*structpb.Value{}}
	for i := range 300 {
		messages.Currencies = append(messages.Currencies, &accountv1.CurrencyTotal{Count: 1})
		texts.RecentIds = append(texts.RecentIds, fmt.Sprint("transaction-", i))
		entries.Fields[fmt.Sprint(i)] = structpb.NewBoolValue(true)
	}
	for name, sample := range map[string]proto.Message{
		"bytes":    &accountv1.Account{Ledger: &accountv1.Ledger{Charges: make([]byte, 20_000)}},
		"messages": messages, "strings": texts, "map": entries,
	} {
		data, err := proto.Marshal(sample)
		if err != nil {
			t.Fatal(err)
		}
		states, before := make([]proto.Message, 500), heap()
		for i := range states {
			states[i] = sample.ProtoReflect().New().Interface()
			if err := proto.Unmarshal(data, states[i]); err != nil {
				t.Fatal(err)
			}
		}
		held := (heap() - before) / int64(len(states))
		if got := footprint(states[0], int64(len(data))); 3*got < 2*held || 2*got > 3*held {
			t.Errorf("%s: %d encoded bytes count as %d, and take %d", name, len(data), got, held)
		}
		runtime.KeepAlive(states)
	}
}
