package connector

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigExpandsPaths(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	path := filepath.Join(t.TempDir(), "connectors.yaml")
	if err := os.WriteFile(path, []byte("webhooks: {secrets_dir: ~/s}\nkafka: {ca_file: ~/ca}"), 0o600); err != nil {
		t.Fatal(err)
	}
	var c config
	if err := c.read(path); err != nil || c.Webhooks.SecretsDir != "/home/ada/s" || c.Kafka.TLS.CAFile != "/home/ada/ca" {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestOversizedConfig(t *testing.T) {
	for want, text := range map[string]string{
		"aliases expand":    "kafka: {brokers: [&a " + strings.Repeat("x", 20_000) + strings.Repeat(",*a", 100) + "]}",
		"larger than 1 MiB": strings.Repeat("#\n", 1<<20),
	} {
		if _, err := load(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %.200v, want %q", err, want)
		}
	}
}

func TestInvisibleCharacterIsNamed(t *testing.T) {
	_, err := load(t, "webhooks:\n\u00a0\u00a0secrets_dir: s")
	if err == nil || !strings.Contains(err.Error(), "line 2 has a no-break space") {
		t.Errorf("got %v", err)
	}
}
