package kafka

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/connector/push"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	originHeader = "kafka-origin"
	timeHeader   = "event-time"
	// A dead letter must itself be a valid message.
	maxDeadValue = 1_000_000
	maxDeadKey   = 768
)

var toBase64 = base64.StdEncoding.EncodeToString

// recordOf leaves the timestamp to the client, which measures its delivery timeout from it.
func recordOf(m *pb.Message) *kgo.Record {
	r := &kgo.Record{Value: push.Payload(m)}
	if m.GetKey() != "" {
		r.Key = []byte(m.GetKey())
	}
	headers := map[string]string{timeHeader: m.GetTime().AsTime().Format(time.RFC3339Nano)}
	maps.Copy(headers, m.GetHeaders())
	if headers["granary-id"] = m.GetId(); m.GetType() != "" {
		headers["granary-type"], headers["granary-grain"] = m.GetType(), m.GetGrain()
	}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(headers[name])})
	}
	return r
}

func origin(r *kgo.Record) string { return fmt.Sprintf("%s/%d/%d", r.Topic, r.Partition, r.Offset) }

// sequenceOf is positive, and is also the offset at which to resume.
func sequenceOf(r *kgo.Record) uint64 { return uint64(r.Offset) + 1 }

func (s Source) decode(r *kgo.Record) (*pb.TopicMessage, error) {
	m := &pb.TopicMessage{Key: string(r.Key), Data: r.Value, Tombstone: r.Value == nil && len(r.Key) > 0,
		Sequence: sequenceOf(r), Headers: map[string]string{}}
	if s.needsKey && len(r.Key) == 0 {
		return nil, errors.New("a latest-per-key topic requires a key")
	}
	if s.BinaryKeys {
		m.Key = toBase64(r.Key)
	} else if !utf8.Valid(r.Key) {
		return nil, errors.New("the key is not UTF-8; set binary_keys on the source")
	}
	for _, h := range r.Headers {
		name, value := h.Key, string(h.Value)
		if !utf8.ValidString(value) {
			name, value = name+"-bin", toBase64(h.Value)
		}
		if earlier, repeated := m.Headers[name]; repeated {
			value = earlier + "," + value
		}
		m.Headers[name] = value
	}
	if m.Headers[originHeader] = origin(r); m.Headers[timeHeader] == "" && r.Timestamp.UnixMilli() > 0 {
		m.Headers[timeHeader] = r.Timestamp.UTC().Format(time.RFC3339Nano)
	}
	return m, broker.CheckMessage(m)
}

func deadLetter(r *kgo.Record, cause error) *pb.TopicMessage {
	headers := map[string]string{
		originHeader:    origin(r),
		"kafka-error":   fmt.Sprintf("%.200s", strings.ToValidUTF8(cause.Error(), "?")),
		"kafka-key-bin": toBase64(r.Key[:min(len(r.Key), maxDeadKey)]),
		"kafka-size":    strconv.Itoa(len(r.Value)),
	}
	return &pb.TopicMessage{Data: r.Value[:min(len(r.Value), maxDeadValue)], Sequence: sequenceOf(r), Headers: headers}
}
