package actors

import (
	"testing"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

func TestFootprintOfBytesFields(t *testing.T) {
	state := &accountv1.Account{Ledger: &accountv1.Ledger{Charges: make([]byte, 8000)}}
	if got := footprint(state, 9000); got != 13_000 {
		t.Errorf("footprint %d, want 10,000 for the bytes and 3,000 for the rest", got)
	}
}
