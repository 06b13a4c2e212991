package placement

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

const (
	// entryFormat is the version of an entry's frame.
	entryFormat = 1
	// entryFeature rises when a command gets a meaning that an older replica must not miss: 2 knows of drains, 3 of
	// reasons and of replicas that are held, 4 of splits, 5 of cluster versions, 6 of splits before the bootstrap,
	// 7 of cordons, leader zones and backups. An entry names the lowest that its commands need.
	entryFeature = 7
)

// feature is the level that a command needs.
func feature(c *metav1.Command) uint64 {
	switch {
	case c.GetCordonNode() != nil || c.GetSetLeaderZones() != nil || c.GetRecordBackup() != nil:
		return 7
	case len(c.GetBirth().GetSplits()) > 0:
		return 6
	case c.GetSetVersions() != nil || c.GetEndBootstrap() != nil || c.GetBirth().GetVersions() != nil:
		return 5
	case c.GetSplitShard() != nil || c.GetEndSplit() != nil:
		return 4
	case c.Why != "" || c.GetSetReplicas().GetHold() > 0:
		return 3
	case c.GetDrainNode() != nil || c.GetRemoveNode().GetDrained():
		return 2
	}
	return 1
}

// Entry is what an entry of the meta group's journal holds.
type Entry struct {
	// Term in which it was made, Index that it was made for. Anywhere else it has no effect.
	Term, Index uint64
	// Time of the leader, in Unix microseconds; it never runs back in a journal.
	Time int64
	// Commands, in order.
	Commands []*metav1.Command
}

// AppendEntry appends the bytes of an entry to dst: version of the format (1 byte), then as varints feature level, term,
// index, time and number of commands, then each command behind its length (a varint), then CRC32C of all of that (4 bytes,
// little endian).
func AppendEntry(dst []byte, e *Entry) ([]byte, error) {
	at := len(dst)
	dst = append(dst, entryFormat)
	needs := uint64(1)
	for _, c := range e.Commands {
		needs = max(needs, feature(c))
	}
	for _, v := range [...]uint64{needs, e.Term, e.Index, uint64(e.Time), uint64(len(e.Commands))} {
		dst = binary.AppendUvarint(dst, v)
	}
	for _, c := range e.Commands {
		n := c.SizeVT()
		dst = binary.AppendUvarint(dst, uint64(n))
		dst = append(dst, make([]byte, n)...)
		if _, err := c.MarshalToSizedBufferVT(dst[len(dst)-n:]); err != nil {
			return nil, err
		}
	}
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[at:], castagnoli)), nil
}

// DecodeEntry reads an entry. What it returns shares nothing with data.
func DecodeEntry(data []byte) (*Entry, error) {
	if len(data) < 5 {
		return nil, fmt.Errorf("meta entry: %w: truncated to %d bytes", ErrCorrupt, len(data))
	}
	body, sum := data[:len(data)-4], binary.LittleEndian.Uint32(data[len(data)-4:])
	if got := crc32.Checksum(body, castagnoli); got != sum {
		return nil, fmt.Errorf("meta entry: %w: CRC is %08x, expected %08x", ErrCorrupt, got, sum)
	}
	if body[0] != entryFormat {
		return nil, fmt.Errorf("meta entry: format %d: %w", body[0], ErrTooNew)
	}
	body = body[1:]
	bad := false
	next := func() uint64 {
		v, n := binary.Uvarint(body)
		if n <= 0 {
			bad = true
			return 0
		}
		body = body[n:]
		return v
	}
	if feature := next(); feature > entryFeature {
		return nil, fmt.Errorf("meta entry: feature level %d: %w", feature, ErrTooNew)
	}
	e := &Entry{Term: next(), Index: next(), Time: int64(next())}
	count := next()
	if bad || count > uint64(len(body)) { // a command has at least its length
		return nil, fmt.Errorf("meta entry: %w: bad header", ErrCorrupt)
	}
	for i := range count {
		n := next()
		if bad || n > uint64(len(body)) {
			return nil, fmt.Errorf("meta entry: %w: command %d is truncated", ErrCorrupt, i)
		}
		c := &metav1.Command{}
		if err := c.UnmarshalVT(body[:n]); err != nil {
			return nil, fmt.Errorf("meta entry: command %d: %w: %w", i, ErrCorrupt, err)
		}
		if err := allKnown(c.ProtoReflect()); err != nil {
			return nil, fmt.Errorf("meta entry: command %d: %w", i, err)
		}
		body = body[n:]
		e.Commands = append(e.Commands, c)
	}
	if len(body) > 0 {
		return nil, fmt.Errorf("meta entry: %w: %d trailing bytes", ErrCorrupt, len(body))
	}
	return e, nil
}
