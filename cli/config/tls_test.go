package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/internal/certs"
)

func TestCredentialFilesFromWindows(t *testing.T) {
	for name, save := range map[string]func(string) string{
		"CRLF":         func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") + "\r\n" },
		"no newline":   strings.TrimSpace,
		"BOM":          func(s string) string { return "\ufeff" + s },
		"concatenated": func(s string) string { return "\n\ufeff" + s },
		"UTF-16":       func(s string) string { return "\xff\xfe" + strings.Join(strings.Split(s, ""), "\x00") + "\x00" },
	} {
		w := &world{t: t, dir: t.TempDir()}
		token := filepath.Join(w.dir, "token")
		if err := errors.Join(certs.Init(w.dir, nil, time.Hour), os.WriteFile(token, []byte("abc\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		files, _ := filepath.Glob(filepath.Join(w.dir, "*"))
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err = errors.Join(err, os.WriteFile(file, []byte(save(string(text))), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := w.load("data_dir: d\ncerts_dir: DIR/"); err != nil {
			t.Errorf("%s, node: %v", name, err)
		}
		if _, err := (client.Credentials{CertsDir: w.dir, TokenFile: token}).DialOptions(); err != nil {
			t.Errorf("%s, client: %v", name, err)
		}
	}
}
