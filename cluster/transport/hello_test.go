package transport

import "testing"

// Releases up to 0.5.0 send the version that Go recorded for the main module, which may be a user's own. They apply
// goTogether to what they receive.
func TestHandshakeWithUnnumberedRelease(t *testing.T) {
	self := Hello{Version: "v0.6.0"}
	for _, old := range []string{"(devel)", "v0.0.0-20261231070940-ce6b81bd9b8f+dirty", "v0.1.0", "v3.4.0"} {
		m := self.proto()
		if !goTogether(m.Version, old) {
			t.Errorf("%s refuses %s", old, m.Version)
		}
		m.Version = old
		if err := compare(self, m); err != nil {
			t.Error(err)
		}
	}
}
