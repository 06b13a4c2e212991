package main

import (
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/loadtest/measurements"
)

// fakeWallets has a fault in its first deposit, or in the balances that it reads.
func fakeWallets(fault string, keys int) *walletServer {
	balances, replies := make([]int64, keys), map[string]int64{}
	deposit := func(_ context.Context, id string, m measurements.Measurement) (int64, error) {
		if reply, repeated := replies[id]; repeated {
			return reply, nil
		}
		first := len(replies) == 0
		balances[m.Probe] += m.Amount
		replies[id] = balances[m.Probe]
		switch {
		case first && fault == "lost reply":
			return 0, status.Error(codes.Unavailable, "the connection broke")
		case first && fault == "wrong reply":
			return 0, nil
		}
		return replies[id], nil
	}
	return &walletServer{
		depositor: func(int) depositor { return deposit },
		balance: func(_ context.Context, _ int, key uint32) (int64, error) {
			if fault == "lost state" {
				return 0, nil
			}
			return balances[key], nil
		},
		replied: make([]total, keys),
	}
}

func TestWalletsAreChecked(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc")
	}
	for fault, want := range map[string]string{
		"none": "", "lost reply": "", "wrong reply": "replied with the balance 0", "lost state": "keys differ",
	} {
		v := variant{lanes: 1, batch: 1, window: 1, keys: 64, duration: time.Millisecond, intervals: 1}
		_, err := drive(t.Context(), v, fakeWallets(fault, v.keys), &host{})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fault, err, want)
		}
	}
}
