package config

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/internal/certs"
)

// keyBytes is how long a gossip key is: that of AES-256.
const keyBytes = 32

// GossipKeyPath returns gossip_key_file, else the gossip key in certs_dir, else "".
func (c *Config) GossipKeyPath() string {
	path := filepath.Join(c.CertsDir, certs.GossipKey)
	if c.GossipKeyFile == "" && c.CertsDir != "" && certs.Exists(path) {
		return path
	}
	return c.GossipKeyFile
}

// ReadKey returns the first key of a gossip key file, which has the base64 of 32 bytes on each line.
func ReadKey(path string) ([]byte, error) {
	if _, err := readFile(path); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	keys, err := membership.ReadKeys(path)
	if err != nil {
		return nil, err
	}
	if len(keys[0]) != keyBytes {
		return nil,
			fmt.Errorf("%s: want %d bytes in base64; create a key with granary key generate FILE", path, keyBytes)
	}
	return keys[0], nil
}

// ErrKeyExists is returned by [GenerateKey] where there is a file already.
var ErrKeyExists = errors.New("the file already exists and may hold a key that is in use")

// GenerateKey makes a gossip key and writes it to a new file that only its owner can read.
func GenerateKey(path string) error {
	key := make([]byte, keyBytes)
	if _, err := rand.Read(key); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return ErrKeyExists
	}
	if err != nil {
		return err
	}
	_, err = f.WriteString(base64.StdEncoding.EncodeToString(key) + "\n")
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(path)) // half a key must not stand in the way of a whole one
	}
	return nil
}
