package overview

import (
	"strings"
	"testing"
)

func TestCertificatesThatMakeARestartUnsafeDegradeTheCluster(t *testing.T) {
	for condition, want := range map[string]Health{
		"certificate_expiring": {Survives: 1, Sentence: "needs attention: certificate expiring"},
		"certificate_unusable": {Survives: 1, Degraded: true, Sentence: "cannot load its certificate files"},
		"certificate_expired":  {Survives: 0, Degraded: true, Sentence: "has an expired certificate"},
	} {
		v := draw(t, "node 1 up\nnode 2 up\nnode 3 up\nshards 1-4 leader 1 voters 1 2 3")
		reported := Load{Problems: &Problems{{Condition: condition}}}
		v.Nodes[2].Load = LoadOf(reported.Message())
		h := v.Health()
		if h.Survives != want.Survives || h.Degraded != want.Degraded || !strings.Contains(h.Sentence, want.Sentence) {
			t.Errorf("%s: got %+v", condition, h)
		}
	}
}
