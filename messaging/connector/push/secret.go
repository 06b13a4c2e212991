package push

import (
	"fmt"
	"strings"

	"github.com/granary-dev/granary/internal/certs"
)

// ReadSecret reads the file of a configuration key. Its error omits the path, in case that is the secret itself.
func ReadSecret(key, path string) (string, error) {
	text, err := certs.ReadSecret(path)
	if err != nil {
		return "", fmt.Errorf("cannot read %s: %w", key, err)
	}
	return strings.TrimRight(text, "\r\n"), nil
}
