// Package backup copies a running cluster to an object store, and restores it from there.
//
// A backup has, for each shard, a checkpoint, the segments that it refers to, and the journal's tail. The ends of the
// journals are read after the last checkpoint, so the cluster's state at that moment lies between the two on every
// shard. A restore replays the tails up to the latest cut that contains the send of each of its deliveries. That needs
// no barrier and trusts no clock.
//
//	backups/ID.json                a [Manifest], written last
//	chunks/SHA256                  zstd over keys and values, each preceded by its length as a varint
//	segments/CHECKSUM-FIRST-SIZE   a copy of a segment
//	locks/OPERATION-RANDOM         a running create or prune
//
// Invariant: every object that a manifest names exists. Objects are named by content, so backups share them without
// depending on each other.
package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/granary-dev/granary/persistence/archive"
)

// parallelism is how many shards or objects are copied at a time.
const parallelism = 4

const idPattern = `\d{8}-\d{6}\.\d{3}-[a-z0-9]{4}`

var (
	manifestName = regexp.MustCompile(`^backups/(` + idPattern + `)\.json$`)
	dataName     = regexp.MustCompile(`^(chunks/[0-9a-f]{64}|segments/[0-9a-f]{16}-\d+-\d+)$`)
)

func manifestObject(id string) string { return "backups/" + id + ".json" }

func randomText(n int) string { return strings.ToLower(rand.Text()[:n]) }

// Repository is a location that holds backups.
type Repository struct {
	Store archive.Store
	// Progress, if set, is called with the work done so far, one call at a time.
	Progress func(Progress)

	mu       sync.Mutex
	progress Progress
}

// Progress counts the items of a stage, and the bytes copied or checked in all stages.
type Progress struct {
	Stage       string
	Done, Total int
	Bytes       int64
}

func (r *Repository) begin(stage string, total int) {
	r.progress = Progress{Stage: stage, Total: total, Bytes: r.progress.Bytes}
	r.advance(0, 0)
}

func (r *Repository) advance(items int, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.Done += items
	if r.progress.Bytes += bytes; r.Progress != nil {
		r.Progress(r.progress)
	}
}

// Damage is an object that is missing or cannot be decoded.
type Damage struct {
	Object  string `json:"object"`
	Problem string `json:"problem"`
	// Backups are the ids of those that need the object, where known.
	Backups []string `json:"backups"`
}

func (d *Damage) Error() string { return fmt.Sprintf("object %s: %s", d.Object, d.Problem) }

// List returns the readable backups, oldest first, and the manifests of the others.
func (r *Repository) List(ctx context.Context) (backups []*Manifest, damaged []*Damage, err error) {
	return r.newest(ctx, math.MaxInt)
}

// newest is List for the last n backups.
func (r *Repository) newest(ctx context.Context, n int) (backups []*Manifest, damaged []*Damage, err error) {
	objects, err := r.Store.List(ctx, "backups/")
	if err != nil {
		return nil, nil, err
	}
	objects = slices.DeleteFunc(objects, func(o archive.Object) bool { return !manifestName.MatchString(o.Name) })
	for _, o := range objects[max(len(objects)-n, 0):] {
		match := manifestName.FindStringSubmatch(o.Name)
		data, err := r.read(ctx, o.Name, maxManifestBytes)
		if errors.Is(err, archive.ErrNotFound) { // pruned meanwhile
			continue
		} else if err != nil {
			return nil, nil, err
		}
		m, err := decodeManifest(data)
		if err == nil && m.ID != match[1] {
			err = errors.New("it is the manifest of another backup")
		}
		if err != nil {
			damaged = append(damaged, &Damage{o.Name, err.Error(), match[1:]})
			continue
		}
		backups = append(backups, m)
	}
	return backups, damaged, nil
}

// sizes lists the stored chunks and segments.
func (r *Repository) sizes(ctx context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	for _, prefix := range []string{"chunks/", "segments/"} {
		objects, err := r.Store.List(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			if dataName.MatchString(o.Name) {
				sizes[o.Name] = o.Size
			}
		}
	}
	return sizes, nil
}

func (r *Repository) noBackup(id string) error {
	if id == "" {
		return fmt.Errorf("%s holds no backup", r.Store)
	}
	return fmt.Errorf("%s holds no backup %q", r.Store, id)
}
