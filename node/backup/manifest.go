package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
)

const (
	manifestFormat   = 1
	maxManifestBytes = 1 << 30
)

// Manifest describes one backup.
type Manifest struct {
	ID string `json:"id"`
	// Time is a moment on the cluster's clock. The backup has everything that was acknowledged before it.
	Time time.Time `json:"time"`
	// LastRecord is the latest journal time of any shard.
	LastRecord time.Time `json:"lastRecord"`
	ClusterID  string    `json:"clusterId"`
	GoArch     string    `json:"goarch"`
	// Version is the cluster version that a binary must support to read the data.
	Version uint32 `json:"version"`
	// Kinds becomes [persistence.Identity.Kinds] of a restored node. Backups of releases up to 0.7.0 lack it.
	Kinds map[string][]string `json:"kinds,omitempty"`
	// Uploaded counts the bytes that the repository did not have before.
	Uploaded int64    `json:"uploaded"`
	Shards   []*Shard `json:"shards"`
}

// Shard lists the objects of one shard.
type Shard struct {
	ID         uint64 `json:"id"`
	Parent     uint64 `json:"parent,omitempty"`
	SplitIndex uint64 `json:"splitIndex,omitempty"`
	// LastRecord is the journal time at End, in Unix microseconds. Backups of earlier releases lack it.
	LastRecord int64 `json:"lastRecord,omitempty"`
	// Segments, Log and State are as of Checkpoint. Tail has the data entries from there to End.
	Checkpoint Place     `json:"checkpoint"`
	End        Place     `json:"end"`
	Segments   []Segment `json:"segments,omitempty"`
	Log        []Chunk   `json:"log,omitempty"`
	State      []Chunk   `json:"state,omitempty"`
	Tail       []Chunk   `json:"tail,omitempty"`
	// Lost are the segments that State lists, but that the backup lacks because the cluster had lost them.
	Lost []Segment `json:"lost,omitempty"`
}

// Place is a log index, and the last data entry up to there.
type Place struct {
	Index uint64 `json:"index"`
	Data  uint64 `json:"data"`
}

// Chunk names an object with keys and values. First and Last are set for log entries.
type Chunk struct {
	SHA256 string `json:"sha256"`
	Size   int64  `json:"size"`
	First  uint64 `json:"first,omitempty"`
	Last   uint64 `json:"last,omitempty"`
}

func (c Chunk) object() string { return "chunks/" + c.SHA256 }

// Segment is a [segment.Info] under its name in the cluster.
type Segment struct {
	Name     string `json:"name"`
	Size     int64  `json:"size"`
	Checksum uint64 `json:"checksum,string"`
	First    uint64 `json:"first"`
	Last     uint64 `json:"last"`
	MinTime  int64  `json:"minTime"`
	MaxTime  int64  `json:"maxTime"`
}

// stored describes the repository's copy.
func (s Segment) stored() segment.Info {
	s.Name = fmt.Sprintf("segments/%016x-%d-%d", s.Checksum, s.First, s.Size)
	return segment.Info(s)
}

func (s *Shard) chunks() []Chunk { return slices.Concat(s.Log, s.State, s.Tail) }

// objects returns the size of every object that the backup needs.
func (m *Manifest) objects() map[string]int64 {
	sizes := map[string]int64{}
	for _, s := range m.Shards {
		for _, c := range s.chunks() {
			sizes[c.object()] = c.Size
		}
		for _, seg := range s.Segments {
			sizes[seg.stored().Name] = seg.Size
		}
	}
	return sizes
}

// Size returns the bytes of all its objects, including those that other backups share.
func (m *Manifest) Size() (total int64) {
	for _, size := range m.objects() {
		total += size
	}
	return total
}

// Lost returns the names of the segments that the backup lacks.
func (m *Manifest) Lost() (names []string) {
	for _, s := range m.Shards {
		for _, seg := range s.Lost {
			names = append(names, seg.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// shard returns nil if the backup, which may be nil, predates the shard.
func (m *Manifest) shard(id uint64) *Shard {
	if m == nil || id > uint64(len(m.Shards)) {
		return nil
	}
	return m.Shards[id-1]
}

func (m *Manifest) initialShards() int {
	if n := slices.IndexFunc(m.Shards, func(s *Shard) bool { return s.Parent != 0 }); n >= 0 {
		return n
	}
	return len(m.Shards)
}

// tableOf returns the routing table of the first shards of a backup.
func tableOf(shards []*Shard) routing.Table {
	table := routing.NewTable((&Manifest{Shards: shards}).initialShards())
	for _, s := range shards {
		if s.Parent != 0 { // a split always halves its shard
			first, last := table.Range(s.Parent)
			table = table.Split(s.Parent, routing.Half{Shard: s.ID, Middle: first + (last-first)/2 + 1})
		}
	}
	return table
}

// envelope is a stored manifest. The checksum covers Backup without white space.
type envelope struct {
	Format int             `json:"format"`
	SHA256 string          `json:"sha256"`
	Backup json.RawMessage `json:"backup"`
}

func checksum(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

func (m *Manifest) encode() ([]byte, error) {
	body, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	return json.MarshalIndent(envelope{manifestFormat, checksum(body), body}, "", " ")
}

func decodeManifest(data []byte) (*Manifest, error) {
	var e envelope
	if err := json.Unmarshal(charset.TrimMark(data), &e); err != nil {
		return nil, fmt.Errorf("not a backup manifest in UTF-8 JSON: %w", err)
	}
	if e.Format > manifestFormat {
		return nil, fmt.Errorf("format %d was written by a later version of Granary", e.Format)
	}
	var body bytes.Buffer
	if e.Format < 1 || json.Compact(&body, e.Backup) != nil || checksum(body.Bytes()) != e.SHA256 {
		return nil, errors.New("checksum mismatch: the manifest is corrupt or was edited")
	}
	m := &Manifest{}
	if err := json.Unmarshal(e.Backup, m); err != nil {
		return nil, err
	}
	return m, m.validate()
}

func (m *Manifest) validate() error {
	if slices.Contains(m.Shards, nil) || bits.OnesCount(uint(m.initialShards())) != 1 {
		return errors.New("the list of shards is incomplete")
	}
	initial := m.initialShards()
	for i, s := range m.Shards {
		if s.ID != uint64(i)+1 || s.Parent >= s.ID || (s.Parent == 0) != (i < initial) ||
			s.SplitIndex > s.Checkpoint.Index || s.Checkpoint.Index > s.End.Index {
			return fmt.Errorf("shard %d has an invalid id, parent or index", i+1)
		}
		for _, c := range s.chunks() {
			if !dataName.MatchString(c.object()) || c.Size < 1 || c.Size > maxChunkBytes {
				return fmt.Errorf("shard %d has an invalid chunk", s.ID)
			}
		}
		for _, seg := range s.Segments {
			if _, ok := layout.Parse(seg.Name); !ok || seg.Size < 1 {
				return fmt.Errorf("shard %d has an invalid segment", s.ID)
			}
		}
	}
	return nil
}
