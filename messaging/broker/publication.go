package broker

import (
	"encoding/base64"
	"encoding/binary"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/align"
)

// batchHeader ties together the records of one Publish, which different shards commit. It is a header of the record,
// because deduplication compares payloads. Its value is base64 of these uvarints: the time of the call, the number of
// records, and for each message the distance in the call from the record's previous message.
const batchHeader = "batch"

// markBatch adds the header to the events of the records that are not delayed.
func markBatch(events []actors.Event, records []*newRecord, now int64) {
	var prompt []int
	for i, r := range records {
		if r.due == 0 {
			prompt = append(prompt, i)
		}
	}
	if len(prompt) < 2 {
		return
	}
	name := []byte(batchHeader)
	value := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(now)), uint64(len(prompt)))
	common := len(value)
	for _, i := range prompt {
		value = append(value[:common], records[i].distances...)
		events[i].Headers = []entry.Attribute{{Name: name, Value: base64.RawStdEncoding.AppendEncode(nil, value)}}
	}
}

// publication says who published a record and in which order, which a topic's shards do not preserve.
type publication struct {
	align.Order
	// lane is the grain of the named producer, or else that of the record.
	lane     string
	produced bool
	// parts is the number of records in the batch, and ranks has each message's place in it. Both may be zero.
	parts uint64
	ranks []uint64
}

func publicationOf(index uint64, r *entry.Record) *publication {
	if r.Sender.Kind == queue.ProducerKind && r.Type == entry.Input {
		// A send inherits the time of its turn.
		rank := uint64(r.Cause.Ordinal)<<32 | uint64(r.Sender.Effect)
		return &publication{lane: r.Sender.Kind + "/" + string(r.Sender.Key), produced: true,
			Order: align.Order{Published: r.EventTime / 1000, Index: r.Cause.Index, Rank: rank}}
	}
	p := &publication{lane: r.Kind + "/" + string(r.Key),
		Order: align.Order{Published: r.Time, Index: index, Rank: uint64(r.Ordinal) << 32}}
	if r.Kind != queue.TopicKind || len(r.Headers) == 0 || string(r.Headers[0].Name) != batchHeader {
		return p
	}
	if numbers := decodeUvarints(r.Headers[0].Value); len(numbers) > 2 {
		p.Order, p.parts, p.ranks = align.Order{Published: int64(numbers[0])}, numbers[1], numbers[2:]
	}
	for i := 1; i < len(p.ranks); i++ {
		p.ranks[i] += p.ranks[i-1]
	}
	return p
}

// decodeUvarints stops at the first error.
func decodeUvarints(text []byte) (numbers []uint64) {
	data, _ := base64.RawStdEncoding.AppendDecode(nil, text)
	for {
		number, n := binary.Uvarint(data)
		if n <= 0 {
			return numbers
		}
		numbers, data = append(numbers, number), data[n:]
	}
}

// orderOf returns the order of one of the record's messages.
func (p *publication) orderOf(item uint32) align.Order {
	order := p.Order
	if int(item) < len(p.ranks) {
		order.Rank = p.ranks[item]
	} else {
		order.Rank += uint64(item)
	}
	return order
}
