package kafka

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/connector/push"
	"github.com/granary-dev/granary/messaging/connector/serde"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	originHeader = "kafka-origin"
	timeHeader   = "event-time"
	// invalidTimeHeader has a record's own timeHeader, if that is no time.
	invalidTimeHeader = "kafka-event-time"
	// A dead letter must itself be a valid message.
	maxDeadData   = 1_000_000
	maxDeadHeader = 16 << 10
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

// decode leaves the sequence to its caller.
func (r *reader) decode(ctx context.Context, record *kgo.Record) (*pb.TopicMessage, error) {
	m := &pb.TopicMessage{Headers: map[string]string{}}
	var keySchema, valueSchema []byte
	for _, h := range record.Headers {
		switch {
		case h.Key == "__key_schema_id" && r.KeyFormat == serde.SchemaRegistry:
			keySchema = h.Value
		case h.Key == "__value_schema_id" && r.ValueFormat == serde.SchemaRegistry:
			valueSchema = h.Value
		default:
			addHeader(m.Headers, h)
		}
	}
	m.Headers[originHeader] = origin(record)
	completeTime(m.Headers, record)
	key, err := r.KeyFormat.Decode(ctx, r.registry, record.Key, keySchema)
	switch {
	case err != nil:
		return nil, fmt.Errorf("key: %w", err)
	case r.KeyFormat.Decodes():
		m.Key = serde.Key(key)
	case r.BinaryKeys:
		m.Key = toBase64(key)
	case !utf8.Valid(key):
		return nil, errors.New("the key is not UTF-8; set binary_keys or key_format on the source")
	default:
		m.Key = string(key)
	}
	if m.Key == "" && r.target.GetRetention() == pb.Retention_RETENTION_LATEST_PER_KEY {
		return nil, errors.New("a latest-per-key topic requires a key")
	}
	if m.Data, err = r.ValueFormat.Decode(ctx, r.registry, record.Value, valueSchema); err != nil {
		return nil, fmt.Errorf("value: %w", err)
	}
	m.Tombstone, m.Sequence = m.Data == nil && m.Key != "", math.MaxUint64 // the largest sequence, for the size check
	return m, broker.CheckMessage(m)
}

func addHeader(headers map[string]string, h kgo.RecordHeader) {
	name, value := h.Key, string(h.Value)
	if !utf8.ValidString(value) {
		name, value = name+"-bin", toBase64(h.Value)
	}
	if earlier, repeated := headers[name]; repeated {
		value = earlier + "," + value
	}
	headers[name] = value
}

// completeTime gives a message the record's timestamp, unless it has a valid time. It keeps an invalid one elsewhere.
func completeTime(headers map[string]string, r *kgo.Record) {
	given := headers[timeHeader]
	if t, ok := published.ParseEventTime(given); ok && t.UnixMicro() > 0 {
		return
	}
	if given != "" {
		headers[invalidTimeHeader] = given
		delete(headers, timeHeader)
	}
	setTime(headers, r)
}

func setTime(headers map[string]string, r *kgo.Record) {
	if r.Timestamp.UnixMilli() > 0 {
		headers[timeHeader] = r.Timestamp.UTC().Format(time.RFC3339Nano)
	}
}

// deadLetters returns messages that together hold the whole record. Usually one is enough.
func deadLetters(r *kgo.Record, cause error) (letters []*pb.TopicMessage) {
	common := map[string]string{
		originHeader:  origin(r),
		"kafka-error": fmt.Sprintf("%.200s", strings.ToValidUTF8(cause.Error(), "?")),
		"kafka-size":  strconv.Itoa(len(r.Value)),
	}
	if setTime(common, r); r.Value == nil {
		common["kafka-null"] = "true"
	}
	var pairs []string
	for _, h := range r.Headers {
		pairs = append(pairs, url.QueryEscape(h.Key)+"="+url.QueryEscape(string(h.Value)))
	}
	headers := strings.Join(pairs, "&")
	add := func(field string, data []byte) {
		n := max((len(data)+maxDeadData-1)/maxDeadData, 1)
		for i := range n {
			m := &pb.TopicMessage{Data: data[i*maxDeadData : min((i+1)*maxDeadData, len(data))], Headers: maps.Clone(common)}
			if letters = append(letters, m); n > 1 || field != "value" {
				m.Headers["kafka-part"] = fmt.Sprintf("%s %d/%d", field, i+1, n)
			}
		}
	}
	if add("value", r.Value); len(r.Key) > maxDeadHeader {
		add("key", r.Key)
	} else {
		letters[0].Headers["kafka-key-bin"] = toBase64(r.Key)
	}
	if len(headers) > maxDeadHeader {
		add("headers", []byte(headers))
	} else if headers != "" {
		letters[0].Headers["kafka-headers"] = headers
	}
	return letters
}
