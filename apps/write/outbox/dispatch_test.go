package outbox

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
)

// hanging is a dispatcher whose attempts last until they are released.
type hanging struct {
	Dispatcher
	release chan struct{}
	counted sync.Mutex
	started map[string]int
}

func runHanging(t *testing.T) *hanging {
	h := &hanging{release: make(chan struct{}), started: map[string]int{}}
	h.Attempt = func(ctx context.Context, key string) (bool, error) {
		h.counted.Lock()
		h.started[key]++
		h.counted.Unlock()
		select {
		case <-h.release:
		case <-ctx.Done():
		}
		return false, nil
	}
	go h.Run(t.Context())
	synctest.Wait()
	return h
}

func (h *hanging) request(key string) {
	h.Observe(&entry.Record{Type: entry.Input, Kind: app.OutboxKind, Key: []byte(key), Event: outboundType})
}

func (h *hanging) remind(key string) {
	h.Observe(&entry.Record{Type: entry.Timer, Kind: app.OutboxKind, Key: []byte(key)})
}

func TestHangingAttemptsDelayOnlyTheirOwnPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := runHanging(t)
		for i := range 3 * MaxConcurrent {
			h.request(fmt.Sprint("shop/slow/", i))
			h.remind(fmt.Sprint("shop/failing/", i))
		}
		others := []string{"shop/failing/new", "shop/fast/1", "other/slow/1"}
		for _, key := range others {
			h.request(key)
		}
		synctest.Wait()
		if want := 2*MaxConcurrent + len(others); len(h.started) != want {
			t.Errorf("%d attempts are running, want %d", len(h.started), want)
		}
		close(h.release)
		synctest.Wait()
		if want := 6*MaxConcurrent + len(others); len(h.started) != want || len(h.active)+len(h.pools) > 0 {
			t.Errorf("%d attempts have run, want %d; %d outboxes are left", len(h.started), want, len(h.active))
		}
	})
}

func TestOnlyANewRequestRepeatsARunningAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := runHanging(t)
		h.request("shop/-/grown")
		h.request("shop/bank/reminded")
		synctest.Wait()
		h.request("shop/-/grown")
		h.remind("shop/-/grown")
		h.remind("shop/bank/reminded")
		close(h.release)
		synctest.Wait()
		if got := fmt.Sprint(h.started); got != "map[shop/-/grown:2 shop/bank/reminded:1]" {
			t.Errorf("the attempts are %s", got)
		}
	})
}
