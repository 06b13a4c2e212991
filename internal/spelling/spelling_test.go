package spelling

import "testing"

func TestUnknown(t *testing.T) {
	for name, want := range map[string]string{
		"cuont": `unknown key "cuont"; did you mean "count"?`,
		"spend": `unknown key "spend"; did you mean "card.spend"?`,
		"x":     `unknown key "x"; want one of n, count, card.spend`,
	} {
		if got := Unknown("key", name, []string{"n", "count", "card.spend"}); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestNearest(t *testing.T) {
	for name, want := range map[string]string{
		"shard": "shards", "jion": "join", "listen.app": "listen.api", "joins": "join", "met": "metrics",
		"port": "", "": "", "x": "", "bin": "", "supervision": "",
	} {
		if got := Nearest(name, []string{"shards", "listen.api", "join", "metrics"}); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
