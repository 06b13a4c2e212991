package config

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/granary-dev/granary/internal/certs"
)

const (
	keyCertsDir = "certs_dir"
	keyTLSMode  = "tls_mode"
	tlsRequire  = "require"
)

// GossipKeyPath returns gossip_key_file, else the gossip key in certs_dir, else "".
func (c *Config) GossipKeyPath() string {
	path := filepath.Join(c.CertsDir, certs.GossipKey)
	if c.GossipKeyFile == "" && c.CertsDir != "" && certs.Exists(path) {
		return path
	}
	return c.GossipKeyFile
}

func (c *Config) requiresTLS() bool { return c.CertsDir != "" && c.TLSMode == tlsRequire }

func (e *Effective) checkTLS(wrong func(key, format string, args ...any)) {
	if e.CertsDir == "" {
		if e.TLSMode != tlsRequire {
			wrong(keyTLSMode, "%s needs certs_dir", e.TLSMode)
		}
		return
	}
	switch _, err := certs.LoadNode(e.CertsDir); {
	case errors.Is(err, fs.ErrNotExist):
		wrong(keyCertsDir, "%v; create a node's files with granary cert init or granary cert node", err)
	case err != nil:
		wrong(keyCertsDir, "%v", err)
	}
}
