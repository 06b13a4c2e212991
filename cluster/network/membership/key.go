package membership

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/certs"
)

const (
	maxKeys    = 16
	maxKeyFile = 64 << 10
	// howToMake ends each error about a key, so that nobody has to look it up.
	howToMake = "a key is 16, 24 or 32 random bytes in base64 or hex; generate one with: openssl rand -base64 32"
)

// ReadKeys reads a file of gossip keys, for Options.Keys: one a line, of 16, 24 or 32 bytes, in base64 or hex. Empty lines and
// those that begin with # do not count. An error says which file and line, and never what stands there.
//
// To change the key of a running cluster: write the new one as second line on all nodes and restart them one by one, then
// move it to the first line and do so again, then take the old one out.
func ReadKeys(path string) ([][]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("gossip key: %w", err)
	}
	defer func() { _ = f.Close() }()
	text, err := certs.ReadText(io.LimitReader(f, maxKeyFile))
	if err != nil {
		return nil, fmt.Errorf("gossip key: %w", err)
	}
	var keys [][]byte
	lines := bufio.NewScanner(bytes.NewReader(text))
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || line[0] == '#' {
			continue
		}
		key, err := parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("gossip key file %s, line %d: %w; %s", path, n, err, howToMake)
		}
		if slices.ContainsFunc(keys, func(k []byte) bool { return string(k) == string(key) }) {
			return nil, fmt.Errorf("gossip key file %s, line %d: duplicate key", path, n)
		}
		if keys = append(keys, key); len(keys) > maxKeys {
			return nil, fmt.Errorf("gossip key file %s: more than %d keys", path, maxKeys)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("gossip key file %s: %w", path, err)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("gossip key file %s: no key found; %s", path, howToMake)
	}
	return keys, nil
}

// parseKey reads one key. 32 hex digits are base64 of 24 bytes, too; no random key looks like that, so they are hex.
func parseKey(s string) ([]byte, error) {
	key, err := hex.DecodeString(s)
	if err != nil {
		key, err = base64.StdEncoding.DecodeString(s)
	}
	if err != nil {
		key, err = base64.RawStdEncoding.DecodeString(s)
	}
	if err != nil {
		return nil, fmt.Errorf("neither base64 nor hex (%d characters)", len(s))
	}
	switch len(key) {
	case 16, 24, 32:
		return key, nil
	}
	return nil, fmt.Errorf("%d bytes", len(key))
}
