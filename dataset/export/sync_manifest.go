package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/persistence/archive"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const (
	// manifestName starts with an underscore, so that Spark and Trino skip it.
	manifestName = "_granary_sync.json"
	footerKey    = "granary.sync"
	syncFormat   = 1
)

// syncState is stored as JSON in the manifest, and in the footer of each file as of its writing. The footers replace a
// manifest that is lost. Times are journal times in Unix microseconds.
type syncState struct {
	Format int `json:"format"`
	// Table and Created identify the table and its app.
	Table   string `json:"table"`
	Created int64  `json:"created"`
	// Generation counts the runs that have changed files.
	Generation int64        `json:"generation"`
	Version    uint32       `json:"version"`
	Key        string       `json:"key"`
	Columns    []syncColumn `json:"columns"`
	// ExpiredThrough has the latest times that the cluster has reported, because a limit may be raised again.
	ExpiredThrough map[string]int64 `json:"expiredThrough"`
	// LastErasure is the latest erasure that all files reflect.
	LastErasure int64 `json:"lastErasure"`
	// RetractionsFrom is an SQL timestamp. All files reflect the earlier retractions of labels.
	RetractionsFrom string `json:"retractionsFrom,omitempty"`
}

type manifest struct {
	syncState
	// Days only saves work: a file whose entry is missing or outdated is merged again.
	Days map[string]dayHashes `json:"days"`
	// Scanned is when the last complete run began, or 0 if that is unknown.
	Scanned int64 `json:"scanned,omitempty"`
	// LostKeys has, by row id, the hashes under which the keys that a row has lost would be erased as a person's.
	LostKeys map[string][]string `json:"lostKeys,omitempty"`
	saved    []byte
}

// dayHashes says that a merge with some rows of the table gave some rows in the file.
type dayHashes struct {
	Table digest `json:"table"`
	File  digest `json:"file"`
}

// digest identifies some rows, whatever their order.
type digest struct {
	Rows int64  `json:"rows"`
	Sum  uint64 `json:"sum,string"`
}

func (d *digest) add(row []byte) {
	d.Rows++
	d.Sum += xxhash.Sum64(row)
}

// syncedFile is the footer of a file.
type syncedFile struct {
	syncState
	Content digest `json:"content"`
	object  archive.Object
}

func (m *manifest) footer(content digest) string {
	data, _ := json.Marshal(syncedFile{syncState: m.syncState, Content: content}) // it cannot fail
	return string(data)
}

func (m *manifest) save(ctx context.Context, store archive.Store) error {
	data, err := json.Marshal(m)
	if err != nil || bytes.Equal(data, m.saved) {
		return err
	}
	m.saved = data
	return archive.PutBytes(ctx, store, manifestName, data)
}

// mayHaveExpired takes a row id, which is TIME/SEQ/OWNER.
func (s *syncState) mayHaveExpired(id string) bool {
	for owners, through := range s.ExpiredThrough {
		if strings.HasPrefix(ownerOf(id), owners) && journalTime(id) <= through {
			return true
		}
	}
	return false
}

func ownerOf(id string) string {
	parts := strings.SplitN(id, "/", 3)
	return parts[len(parts)-1]
}

func journalTime(id string) int64 {
	text, _, _ := strings.Cut(id, "/")
	time, _ := strconv.ParseInt(text, 10, 64) // the cluster refuses a malformed id
	return time
}

// load reads the manifest and the footers. It refuses a store with files of any other origin.
func (r *syncRun) load(ctx context.Context, table *sqlv1.DescribeSyncResponse) error {
	err := r.loadManifest(ctx, table)
	if err != nil {
		return err
	}
	objects, err := listDays(ctx, r.store)
	if err != nil {
		return err
	}
	for i, o := range objects {
		if !strings.HasSuffix(o.Name, ".parquet") {
			continue
		}
		r.Progress("checking file", int64(i+1))
		f, err := r.loadFooter(ctx, o, table)
		if err != nil {
			return err
		}
		if f.Content.Rows == 0 {
			r.schemaFile = f
		} else {
			r.day(o.Name).file = f
		}
	}
	err = r.loadMoved(ctx, table)
	if err != nil {
		return err
	}
	if r.manifest.ExpiredThrough == nil {
		r.manifest.ExpiredThrough = map[string]int64{}
	}
	return removePartialFiles(r.Store, r.manifest.Key)
}

func (r *syncRun) loadManifest(ctx context.Context, table *sqlv1.DescribeSyncResponse) error {
	data, err := archive.ReadAll(ctx, r.store, manifestName)
	r.manifest = &manifest{saved: data}
	if errors.Is(err, archive.ErrNotFound) {
		r.manifest.syncState = syncState{Format: syncFormat, Table: table.Table, Created: table.Created,
			LastErasure: table.LastErasure}
		return nil
	} else if err != nil {
		return err
	}
	err = json.Unmarshal(data, r.manifest)
	if err != nil {
		return fmt.Errorf("%s in %v is corrupt; delete it, and the next run rebuilds it: %w", manifestName, r.store, err)
	}
	return r.checkOrigin(&r.manifest.syncState, table)
}

// loadFooter also replaces a manifest that is older than the file.
func (r *syncRun) loadFooter(ctx context.Context, o archive.Object, table *sqlv1.DescribeSyncResponse,
) (*syncedFile, error) {
	stored, err := openStored(ctx, r.store, o)
	if errors.Is(err, archive.ErrUnavailable) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w; restore the file, or delete it to export its day again", err)
	}
	f := &syncedFile{object: o}
	footer, _ := stored.Lookup(footerKey)
	err = json.Unmarshal([]byte(footer), f)
	ownName := o.Name == movedName || o.Name == (&Days{Key: f.Key}).fileOf(dayOfFile(o.Name))
	if err != nil || !ownName || len(f.Columns) != len(stored.columnNames()) || f.Content.Rows != stored.NumRows() {
		return nil, fmt.Errorf("%v has %s, which --sync did not write; move it away, or use another directory",
			r.store, o.Name)
	}
	if f.Generation > r.manifest.Generation {
		r.manifest.syncState = f.syncState
	}
	return f, r.checkOrigin(&f.syncState, table)
}

func (r *syncRun) checkOrigin(s *syncState, table *sqlv1.DescribeSyncResponse) error {
	switch {
	case s.Format != syncFormat:
		return fmt.Errorf("%v has the unknown sync format %d; use the release that wrote it", r.store, s.Format)
	case s.Table != table.Table:
		return fmt.Errorf("%v is a copy of %q, not of %q; use another directory", r.store, s.Table, table.Table)
	case s.Created != table.Created:
		return fmt.Errorf("%v is a copy of %q from a removed app or another cluster; check --target, or use another "+
			"directory", r.store, s.Table)
	}
	return nil
}
