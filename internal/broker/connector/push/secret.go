package push

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// ReadSecret reads the file of a configuration key. Its error omits the path, in case that is the secret itself.
func ReadSecret(key, path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("cannot read %s: %w", key, errors.Unwrap(err))
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}
