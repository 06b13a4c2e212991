package lives_test

import (
	"hash/crc32"
	"testing"
)

// fixedLives have each shown a fault. The checksum of the story reveals a change of the generator after which the seed
// may no longer do so.
var fixedLives = []struct {
	name     string
	seed     uint64
	without  string
	checksum uint32
}{
	{"a late payment counts the earlier ones of its request", 282, "", 0x6b6cca76},
	{"erasing a new owner leaves the payments of earlier ones", 306, "", 0x8325948f},
	{"an overdue timer that an apply restores calls its actor", 527472491, "erasure/", 0x87ddc255},
	{"a rollback after hours restores no timer", 412396027, "", 0xe5a3e5d},
	{"a rollback after hours restores no cancellation", 412395956, "", 0xcb39b334},
	{"a row of a long batch keeps an erased payment", 911419386, "", 0x1fe6360d},
	{"a retracted failure stays out after two edits", 3674,
		"punctual,time/,checkout/,amounts/,actors/,erasure/", 0x3ff47a4b},
	{"a retraction outlives its owner", 163, "time/,checkout/,amounts/,actors/,erasure/", 0x7aa015ce},
	{"a corrected path backfills the label", 6, "time/,checkout/,amounts/,actors/,erasure/", 0xb90d83ff},
	{"a failure frees a limit after the card is erased", 2, "time/,checkout/,amounts/,actors/,erasure/", 0xd4070f1a},
	{"a backtest does not blame the edit for a later import", 546,
		"time/,checkout/,amounts/,actors/,erasure/", 0x785729a},
	{"a stopped payment's label leaves earlier rates alone", 80,
		"punctual,time/,checkout/,amounts/,actors/,erasure/", 0x2270e9a1},
	{"a backfill waits for its new list", 41, "time/,checkout/,amounts/,actors/,erasure/", 0x8d72d5c2},
	{"a retraction outlives an owner that is also a payee", 10002,
		"time/,checkout/,amounts/,actors/,erasure/", 0x405a1446},
	{"erasing a remnant's device keeps later news", 10219, "time/,checkout/,amounts/,actors/,erasure/", 0xd994ecdb},
	{"a pending timer outlives a rebuild", 30010, "amounts/,actors/,erasure/", 0xe452cd8f},
	{"erasing an undone payment's card keeps the news of its correction", 70164, "actors/,erasure/", 0x10e6405},
	{"an app whose actor takes events has a backtest", 20, "erasure/", 0x20c2f9a0},
	{"a gain has its known labels, and leaves out stopped payments", 12, "time/,actors/,erasure/", 0xbe923ae2},
	{"erasure takes the news of a retracted payment that has a later label", 527472460, "erasure/", 0xa1bfa59a},
	{"a change of key does not bring back an erased key's events", 4, "", 0xa641e011},
}

func checksumOf(story []step) uint32 { return crc32.ChecksumIEEE([]byte(format(story))) }

func TestFixedLives(t *testing.T) {
	for _, l := range fixedLives {
		t.Run(l.name, func(t *testing.T) {
			t.Parallel()
			checksum := checksumOf(storyOf(t, l.seed, l.without))
			if checksum != l.checksum {
				t.Errorf("the story of seed %d now has the checksum %#x; list the new operation or trait in without",
					l.seed, checksum)
			}
			live(t, l.seed, l.without)
		})
	}
}
