package persistence

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/persistence/private"
)

// identityCopy is the content of the files IDENTITY and REJOIN.
type identityCopy struct {
	Identity json.RawMessage `json:"identity"`
	CRC      uint32          `json:"crc32"`
}

func encodeIdentityCopy(id Identity) []byte {
	raw, _ := json.Marshal(id) // strings and integers cannot fail
	file, _ := json.Marshal(identityCopy{raw, crc32.ChecksumIEEE(raw)})
	return file
}

func readIdentityCopy(d datadir.Dir, name string) (id Identity, err error) {
	file, err := d.ReadFile(name)
	if err != nil {
		return id, err
	}
	var c identityCopy
	if json.Unmarshal(file, &c) != nil || crc32.ChecksumIEEE(c.Identity) != c.CRC {
		return id, fmt.Errorf("file %s is corrupt: %w", name, entry.ErrCorrupt)
	}
	err = json.Unmarshal(c.Identity, &id)
	return id, err
}

// copyIdentity updates the IDENTITY file, and ends a rejoin once the store belongs to a cluster.
func (s *Store) copyIdentity(id Identity) error {
	d := datadir.Dir{FS: s.fs, Path: s.dir}
	err := d.WriteFile(datadir.IdentityFile, bytes.NewReader(encodeIdentityCopy(id)))
	if err == nil && id.ClusterID != 0 {
		if err = d.FS.Remove(d.Join(datadir.RejoinFile)); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return err
}

func (o *Options) directory() datadir.Dir {
	if o.FS == nil {
		return datadir.Dir{FS: private.FS, Path: o.Dir}
	}
	return datadir.Dir{FS: o.FS, Path: o.Dir}
}

// Rejoining returns the identity of the store that [Recovery.SetAside] moved away, until its successor has joined the
// cluster. Otherwise it returns the zero Identity. It uses only the Dir and FS of o.
func Rejoining(o Options) (Identity, error) {
	d := o.directory()
	if _, err := d.FS.Stat(d.Join(datadir.RejoinFile)); errors.Is(err, fs.ErrNotExist) {
		return Identity{}, nil
	}
	if _, err := d.FS.List(d.Path); err != nil {
		return Identity{}, nil //nolint:nilerr // Open explains an unusable directory
	}
	return readIdentityCopy(d, datadir.RejoinFile)
}

// Recovery holds the lock of a data directory that [Open] refused with [entry.ErrCorrupt].
type Recovery struct {
	dir  datadir.Dir
	lock *pebble.Lock
}

// Recover locks a data directory and changes nothing. It uses only the Dir and FS of o.
func Recover(o Options) (*Recovery, error) {
	d := o.directory()
	names, err := d.FS.List(d.Path)
	if err != nil {
		return nil, err
	}
	if !datadir.Exists(names) {
		return nil, fmt.Errorf("%s holds no store", d.Path)
	}
	lock, err := pebble.LockDirectory(d.Path, d.FS)
	if err != nil {
		return nil, fmt.Errorf("data directory %s is in use by another process or not writable: %w", d.Path, err)
	}
	return &Recovery{d, lock}, nil
}

// Close releases the directory.
func (r *Recovery) Close() error { return r.lock.Close() }

// Identity returns the last known identity of the store, or the zero Identity if it is lost.
func (r *Recovery) Identity() Identity {
	id, err := readIdentityCopy(r.dir, datadir.IdentityFile)
	if err != nil {
		id, _ = r.storedIdentity() // the store is known to be damaged
	}
	return id
}

func (r *Recovery) withPebble(readOnly bool, fn func(pebbledb.DB) error) error {
	o := Options{FS: r.dir.FS, Logger: slog.New(slog.DiscardHandler), Fatal: func(msg string) { panic(msg) }}
	p := pebbleOptions(o, nil, r.lock, &damageFound{})
	p.ReadOnly, p.ErrorIfNotExists, p.DisableAutomaticCompactions = readOnly, true, true
	db, err := pebble.Open(r.dir.Path, p)
	if err != nil {
		return openDamage(err)
	}
	return errors.Join(fn(pebbledb.Wrap(db)), db.Close())
}

func (r *Recovery) storedIdentity() (id Identity, err error) {
	err = r.withPebble(true, func(db pebbledb.DB) error {
		v, err := (&Store{db: db}).get(key(0, keyNode))
		if err != nil || v == nil {
			return err
		}
		return json.Unmarshal(v, &id)
	})
	return id, err
}

// SetAside moves the store to a subdirectory and returns its path. [Open] then creates an empty store, and [Rejoining]
// returns id.
func (r *Recovery) SetAside(id Identity) (string, error) {
	return datadir.SetAside(r.dir, encodeIdentityCopy(id))
}

// Salvage accepts the loss of everything from the first damaged byte of the WAL on, so that the store opens again under
// its identity. It describes each change, also when it fails. It cannot repair a MANIFEST or a table.
//
// A salvaged member of a cluster has forgotten votes and entries, which can make the other members lose them too.
func (r *Recovery) Salvage(ctx context.Context) ([]string, error) {
	last := r.Identity()
	changes, err := datadir.Salvage(ctx, r.dir, func() error {
		left, err := r.storedIdentity()
		if err != nil || last.Shards == 0 {
			return err
		}
		if len(last.Peers) > 0 && len(left.Peers) == 0 {
			return errors.New("the intact data predates the other members, so the node would form a second cluster")
		}
		if left.BootEpoch > last.BootEpoch {
			return nil // an earlier release, which does not update the copy, ran last
		}
		if last.ClusterID == 0 {
			last.SplitOff = left.SplitOff
		}
		checked, err := datadir.Check(ctx, r.dir)
		if err != nil {
			return err
		}
		if err := checkRoom(r.dir, checked); err != nil {
			return err
		}
		raw, err := json.Marshal(last)
		if err != nil {
			return err
		}
		return r.withPebble(false, func(db pebbledb.DB) error { return db.Set(key(0, keyNode), raw, pebble.Sync) })
	})
	if err == nil {
		_, err = r.storedIdentity() // fails if a table is missing
	}
	return changes, err
}
