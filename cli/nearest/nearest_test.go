package nearest

import "testing"

func TestName(t *testing.T) {
	names := []string{"shards", "listen.api", "join", "metrics"}
	for word, want := range map[string]string{
		"shard": "shards", "shrads": "shards", "listen.app": "listen.api", "metric": "metrics", "joins": "join", "met": "metrics",
		"port": "", "": "", "x": "", "supervision": "",
	} {
		if got := Name(word, names); got != want {
			t.Errorf("%q: %q was meant, want %q", word, got, want)
		}
	}
}
