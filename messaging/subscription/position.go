package subscription

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// A position is base64url without padding over: a format byte; 's' or 'k', for a stream or a kind; uv n and its name, of n
// bytes; uv number of shards; for each shard in their order sv lineage less the one before less 1, uv index, uv of twice
// the distance to the last data entry, plus one if ordinal and effect follow, as uv; and 4 bytes of XXH64 over all of it,
// so that what was cut or mistyped is no position. uv is a varint, sv a zigzag one. It is not secret, and whoever forges
// one only deceives himself.
const positionFormat = 1

// stampedFormat adds the stamp, in 4 bytes, after the numbers of each shard. Format 1 is only read.
const stampedFormat = 2

// maxPositionBytes is the most that a position of n shards takes before base64.
func maxPositionBytes(n int) int { return 256 + n*5*binary.MaxVarintLen64 }

var positionText = base64.RawURLEncoding.Strict()

// position is where the subscription is.
func (s *Subscription) position() string {
	points := make([]byte, 0, 160+8*len(s.cursors))
	points = append(points, stampedFormat)
	points = appendSource(points, &s.cfg)
	points = binary.AppendUvarint(points, uint64(len(s.cursors)))
	var lineage uint64
	for i := range s.cursors {
		p := &s.cursors[i].point
		points = binary.AppendVarint(points, int64(p.Lineage-lineage-1))
		lineage = p.Lineage
		points = binary.AppendUvarint(points, p.Index)
		points = binary.AppendUvarint(points, (p.Index-p.Data)<<1|bit(p.midway()))
		if p.midway() {
			points = binary.AppendUvarint(points, uint64(p.ordinal))
			points = binary.AppendUvarint(points, uint64(p.effect))
		}
		points = binary.LittleEndian.AppendUint32(points, p.stamp)
	}
	return positionText.EncodeToString(binary.LittleEndian.AppendUint32(points, uint32(xxhash.Sum64(points))))
}

func bit(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

func appendSource(dst []byte, c *Config) []byte {
	sort, name := byte('s'), c.Stream
	if c.Kind != "" {
		sort, name = 'k', c.Kind
	}
	dst = binary.AppendUvarint(append(dst, sort), uint64(len(name)))
	return append(dst, name...)
}

func badPosition(why string) *answer.Refusal {
	return answer.Invalid(answer.InvalidPosition, "position", "%s; use a position from a Subscribe response", why)
}

// parsePosition reads what position wrote for this source.
func parsePosition(text string, c *Config) ([]point, *answer.Refusal) {
	if len(text) > positionText.EncodedLen(maxPositionBytes(2*c.Shards)) {
		return nil, badPosition("is too long")
	}
	b, err := positionText.DecodeString(text)
	if err != nil || len(b) < 5 || positionText.EncodeToString(b) != text {
		return nil, badPosition("is not a subscription position")
	}
	if b[0] != positionFormat && b[0] != stampedFormat {
		return nil, badPosition("is not a subscription position, or comes from a newer version")
	}
	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if uint32(xxhash.Sum64(body)) != sum {
		return nil, badPosition("is modified or truncated")
	}
	d := digits{rest: body[1:]}
	sort := d.bytes(1)
	name := d.bytes(d.uv())
	if d.bad {
		return nil, badPosition("is not a subscription position")
	}
	if own := appendSource(nil, c); string(own) != string(appendName(sort, name)) {
		what := "stream"
		if string(sort) == "k" {
			what = "kind"
		}
		return nil, badPosition("belongs to the " + what + " " + answer.Text(string(name), 64))
	}
	n := d.uv()
	if n > uint64(c.Shards) {
		return nil, &answer.Refusal{Code: codes.Unavailable, Reason: answer.ShardSplit, RetryAfter: 100 * time.Millisecond,
			Message: "the position covers more shards than this node knows, possibly after a recent split; retry"}
	}
	if off := c.Table.Len() - c.Table.Beginning(); n < uint64(c.Shards-off) {
		return nil, badPosition("belongs to a cluster with a different number of shards")
	}
	points := make([]point, n, c.Shards)
	var lineage uint64
	for i := range points {
		lineage += uint64(d.sv()) + 1
		index := d.uv()
		gap := d.uv()
		points[i].Place = routing.Place{Lineage: lineage, Index: index, Data: index - gap>>1}
		if gap&1 == 1 {
			points[i].ordinal, points[i].effect = d.u32(), d.u32()
		}
		if b[0] == stampedFormat {
			points[i].stamp = d.fixed32()
		}
		d.bad = d.bad || gap>>1 > index
	}
	if d.bad || len(d.rest) > 0 {
		return nil, badPosition("is not a subscription position")
	}
	return c.splitOff(points), nil
}

// splitOff adds the shards that were split off since a position was taken. Each has the journal of the one that it was made of, up to the
// split: so it is read from where that was read to, and shows what its grains did from there on.
func (c *Config) splitOff(points []point) []point {
	for shard := uint64(len(points)) + 1; shard <= uint64(c.Shards); shard++ {
		from, half, _ := c.Table.Parent(shard)
		p := points[from-1]
		if p.Index >= half.Index {
			p = point{Place: routing.Place{Lineage: shard, Index: half.Index, Data: half.Index}}
		}
		points = append(points, p)
	}
	return points
}

func appendName(sort, name []byte) []byte {
	b := binary.AppendUvarint(append([]byte(nil), sort...), uint64(len(name)))
	return append(b, name...)
}

// digits reads numbers and remembers that one was bad.
type digits struct {
	rest []byte
	bad  bool
}

func (d *digits) uv() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.bad, d.rest = true, nil
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *digits) sv() int64 {
	v := d.uv()
	return int64(v>>1) ^ -int64(v&1)
}

func (d *digits) u32() uint32 {
	v := d.uv()
	d.bad = d.bad || v > math.MaxUint32
	return uint32(v)
}

func (d *digits) fixed32() uint32 {
	if b := d.bytes(4); !d.bad {
		return binary.LittleEndian.Uint32(b)
	}
	return 0
}

func (d *digits) bytes(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.bad, d.rest = true, nil
		return nil
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}
