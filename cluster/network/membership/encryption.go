package membership

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// Encryption lets the gossip keys of a running cluster change.
type Encryption struct {
	// KeyFile replaces Options.Keys, and is read again every second; see [ReadKeys].
	KeyFile string
	// AcceptPlaintext and SendPlaintext introduce the first key: restart all nodes with both, then with
	// AcceptPlaintext only, then with neither.
	AcceptPlaintext, SendPlaintext bool
}

// watchKeys keeps the keyring equal to the key file.
func (m *Membership) watchKeys(ring *memberlist.Keyring) {
	const failuresPerLog = 60
	installed, failures := m.o.Keys, 0
	for tick := time.Tick(m.o.pace.probe); ; {
		select {
		case <-m.ctx.Done():
			return
		case <-tick:
		}
		keys, err := ReadKeys(m.o.Encryption.KeyFile)
		if err == nil && !slices.EqualFunc(keys, installed, bytes.Equal) {
			installed, err = keys, installKeys(ring, keys)
			m.log.Info("gossip: reloaded keys", "keys", len(keys))
		}
		if err == nil {
			failures = 0
		} else if failures++; failures%failuresPerLog == 2 { // a single failure may be a copy in progress
			m.log.Error("gossip: cannot reload keys; keeping the previous ones", "err", err)
		}
	}
}

// installKeys moves keys to the front of the ring and removes the rest from its end: RemoveKey elsewhere would shift
// a slice that decryption reads without a lock.
func installKeys(ring *memberlist.Keyring, keys [][]byte) (err error) {
	for _, key := range slices.Backward(keys) {
		err = errors.Join(err, ring.AddKey(key), ring.UseKey(key))
	}
	for _, key := range slices.Backward(ring.GetKeys()[len(keys):]) {
		err = errors.Join(err, ring.RemoveKey(key))
	}
	return err
}
