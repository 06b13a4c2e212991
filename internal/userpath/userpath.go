// Package userpath interprets paths that no shell has expanded, as in configuration files and --flag=~/path.
package userpath

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Expand replaces a leading ~ with the home directory, and refuses a leading variable. A path that exists as written is
// kept, because a node may have its data there.
func Expand(path string) (string, error) {
	rest, ok := strings.CutPrefix(path, "~")
	if !ok && !strings.HasPrefix(path, "$") {
		return path, nil
	}
	if _, err := os.Lstat(path); err == nil {
		return path, nil
	}
	if !ok {
		return "", errors.New("variables are not expanded: write the full path, or start it with ~/ or ./")
	}
	if rest != "" && !os.IsPathSeparator(rest[0]) {
		return "", errors.New("~USER is not expanded: write the full path, or ./~NAME for a name that starts with ~")
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("cannot expand ~: %w; write the full path", err)
	}
	return filepath.Join(home, rest), nil
}
