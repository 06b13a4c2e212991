package queue

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"github.com/cespare/xxhash/v2"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// A payload starts with a checksum of the rest, the key, the sequence within the key and the publish time.
	headerBytes   = 4 + 4 + 4 + 8
	maxViolations = 10
)

// ledger records what happened to each message, in 16 bytes, and checks every delivery against that.
type ledger struct {
	ordered bool
	start   time.Time
	names   []string

	mu      sync.Mutex
	keys    [][]fate
	clock   uint32 // counts deliveries and acknowledgements of batches
	latency *hdrhistogram.Histogram
	report  Report
}

type fate struct {
	idHash           uint32
	delivered, acked uint32 // by the ledger's clock; 0 for never
	ackSent          bool
}

func newLedger(keys int, ordered bool) *ledger {
	l := &ledger{ordered: ordered, start: time.Now(), keys: make([][]fate, keys),
		latency: hdrhistogram.New(1, (24 * time.Hour).Microseconds(), 2)}
	for key := range keys {
		l.names = append(l.names, strconv.Itoa(key))
	}
	return l
}

// issue makes each message the next one of its key. The payloads must be allocated.
func (l *ledger) issue(messages []*pb.TopicMessage, keys []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Since(l.start)
	for i, m := range messages {
		key := keys[i]
		m.Key = l.names[key]
		binary.LittleEndian.PutUint32(m.Data[4:], uint32(key))
		binary.LittleEndian.PutUint32(m.Data[8:], uint32(len(l.keys[key])))
		binary.LittleEndian.PutUint64(m.Data[12:], uint64(now))
		binary.LittleEndian.PutUint32(m.Data, crc32.ChecksumIEEE(m.Data[4:]))
		l.keys[key] = append(l.keys[key], fate{})
	}
	l.report.Published += len(messages)
}

func identify(m *pb.Message) (key, seq int) {
	return int(binary.LittleEndian.Uint32(m.Data[4:])), int(binary.LittleEndian.Uint32(m.Data[8:]))
}

func (l *ledger) intact(m *pb.Message) bool {
	if len(m.Data) < headerBytes || binary.LittleEndian.Uint32(m.Data) != crc32.ChecksumIEEE(m.Data[4:]) {
		return false
	}
	key, seq := identify(m)
	return key < len(l.keys) && seq < len(l.keys[key]) && m.Key == l.names[key]
}

func (l *ledger) now() uint32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clock
}

// deliver checks the response to a pull that began at the given clock, and returns its intact messages.
func (l *ledger) deliver(began uint32, messages []*pb.Message) []*pb.Message {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	intact := make([]*pb.Message, 0, len(messages))
	for _, m := range messages {
		if !l.intact(m) {
			l.violation("message %s was altered or never published", m.Id)
			continue
		}
		key, seq := identify(m)
		fates, idHash := l.keys[key], uint32(xxhash.Sum64String(m.Id))
		f := &fates[seq]
		switch {
		case f.delivered != 0 && f.idHash != idHash:
			l.violation("key %d, message %d: stored twice, or its id changed", key, seq)
		case f.acked != 0 && f.acked <= began:
			l.violation("key %d, message %d: redelivered after a confirmed acknowledgement", key, seq)
		case l.ordered && seq > 0 && !fates[seq-1].ackSent && fates[seq-1].delivered != l.clock:
			l.violation("key %d, message %d: delivered out of order", key, seq)
		}
		if f.delivered != 0 {
			l.report.Redelivered++
		}
		f.delivered, f.idHash = l.clock, idHash
		intact = append(intact, m)
	}
	return intact
}

// ack records an acknowledgement, which may take effect as soon as send is called.
func (l *ledger) ack(messages []*pb.Message, send func() error) error {
	l.mu.Lock()
	for _, m := range messages {
		key, seq := identify(m)
		l.keys[key][seq].ackSent = true
	}
	l.mu.Unlock()
	if err := send(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clock++
	now := time.Since(l.start)
	for _, m := range messages {
		key, seq := identify(m)
		if f := &l.keys[key][seq]; f.acked == 0 {
			f.acked = l.clock
			l.report.Acked++
			l.report.Seconds = now.Seconds()
			_ = l.latency.RecordValue((now - time.Duration(binary.LittleEndian.Uint64(m.Data[12:]))).Microseconds())
		}
	}
	return nil
}

func (l *ledger) totals() (published, acked int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.report.Published, l.report.Acked
}

func (l *ledger) violation(format string, args ...any) {
	if l.report.Found++; l.report.Found <= maxViolations {
		l.report.Violations = append(l.report.Violations, fmt.Sprintf(format, args...))
	}
}

// close is called once every publish is confirmed and the consumers have stopped.
func (l *ledger) close() *Report {
	for key, fates := range l.keys {
		for seq, f := range fates {
			if f.acked == 0 {
				l.violation("key %d, message %d: lost or stuck", key, seq)
			}
		}
	}
	r := &l.report
	r.P50, r.P99 = float64(l.latency.ValueAtQuantile(50))/1e3, float64(l.latency.ValueAtQuantile(99))/1e3
	return r
}
