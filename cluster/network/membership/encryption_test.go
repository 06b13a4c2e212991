package membership

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestKeyFileIsReloaded(t *testing.T) {
	o := options()
	o.Keys, o.Encryption.KeyFile = nil, filepath.Join(t.TempDir(), "gossip.key")
	write := func(format string, keys ...any) {
		if err := os.WriteFile(o.Encryption.KeyFile, fmt.Appendf(nil, format, keys...), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("%x", key1)
	m := start(t, o)
	await := func(what string, want bool, keys ...[]byte) {
		o := options()
		o.Keys = keys
		peer := start(t, o)
		defer peer.Close()
		until(t, peer, what, func([]Member) bool {
			_, err := peer.list.Join([]string{m.Address()})
			return (err == nil) == want
		})
	}
	write("%x\n%x", key1, key2)
	await("the new key decrypts", true, key2, key1)
	await("the old key encrypts", true, key1)
	write("%x\n%x", key2, key1)
	await("the new key encrypts", true, key2)
	await("the old key decrypts", true, key1, key2)
	write("%x", key2)
	await("the old key is refused", false, key1, key2)
}

func TestIntroducingAKey(t *testing.T) {
	step := func(i int, seeds ...string) *Membership {
		o := options(seeds...)
		o.Encryption = Encryption{AcceptPlaintext: i == 1 || i == 2, SendPlaintext: i == 1}
		if i == 0 {
			o.Keys, o.Insecure = nil, true
		}
		return start(t, o)
	}
	for i := range 3 {
		earlier := step(i)
		together(t, earlier, step(i+1, earlier.Address()))
	}
	if _, err := step(1).list.Join([]string{step(3).Address()}); err == nil {
		t.Error("the last step accepts plaintext")
	}
}
