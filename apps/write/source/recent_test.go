package source

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
)

func TestRecentBoundsReadsAndStaleness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recent[int]
		var failure error
		reads := 0
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		expect := func(want, wantReads int) {
			t.Helper()
			for range 100 {
				got, err := r.get(canceled, shardcall.SystemClock{}, func(ctx context.Context) (int, error) {
					reads++
					return reads, errors.Join(failure, ctx.Err())
				})
				if got != want || (err != nil) != (want == 0) || reads != wantReads {
					t.Fatalf("got %d, %v after %d reads; want %d after %d", got, err, reads, want, wantReads)
				}
			}
		}
		expect(1, 1)
		time.Sleep(refreshAfter)
		expect(2, 2)
		failure = errors.New("unavailable")
		time.Sleep(maxStaleness - refreshAfter/2)
		expect(2, 3)
		time.Sleep(refreshAfter)
		expect(0, 4)
		failure = nil
		time.Sleep(refreshAfter)
		expect(5, 5)
	})
}
