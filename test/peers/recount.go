package main

import (
	"context"
	"fmt"
	"time"
)

// total is the state of a key: how many events are recorded for it, and their fold.
type total struct{ records, count, sum, last int64 }

func (t *total) add(amount int64) {
	*t = total{t.records + 1, t.count + 1, t.sum + amount, amount}
}

// maxRecount bounds the keys that are read. Above it, the recount takes an evenly spaced sample.
const maxRecount = 100_000

// recount compares the server's state with what was sent. Accounts and an app's cards keep no last amount and journal
// more than their payments, so without exact only counts and sums are compared.
func recount(ctx context.Context, s server, sent []total, exact bool) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	var keys []uint32
	for key := 0; key < len(sent); key += (len(sent) + maxRecount - 1) / maxRecount {
		keys = append(keys, uint32(key))
	}
	stored, err := s.read(ctx, keys)
	if err != nil {
		return fmt.Errorf("recount: %w", err)
	}
	wrong, first := 0, ""
	for i, key := range keys {
		want := sent[key]
		if !exact {
			want.records, want.last = stored[i].records, stored[i].last
		}
		if stored[i] != want {
			if wrong++; wrong == 1 {
				first = fmt.Sprintf("key %d has %+v, want %+v", key, stored[i], want)
			}
		}
	}
	if wrong > 0 {
		return fmt.Errorf("recount: %d of %d keys differ; %s", wrong, len(keys), first)
	}
	return nil
}
