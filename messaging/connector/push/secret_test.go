package push

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSecretAsWindowsSavesIt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for saved, want := range map[string]string{
		"pä\r\n":                            "pä",
		"\ufeffpä\r\n":                      "pä",
		"\xff\xfep\x00\xe4\x00\r\x00\n\x00": "pä",
		"\xfe\xff\x00p\x00\xe4":             "pä",
		"p\xe4\n":                           "p\xe4",
	} {
		err := os.WriteFile(path, []byte(saved), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		got, err := ReadSecret("password_file", path)
		if got != want || err != nil {
			t.Errorf("%q: got %q, error %v; want %q", saved, got, err, want)
		}
	}
}
