// Package measurements is the least that a grain can be told, many times: what the bare pipeline of loadtest/baseline is sent, as events
// of probes that count and sum it. The distance between the two is what a grain costs, and nothing of what a kind does with its events.
//
// The package may import client packages and proto. It knows nothing of nodes.
//
// Invariant: the probes of a run belong to it alone, so that their counts add up to what was sent.
package measurements

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Measurement is an amount for the probe of a number.
type Measurement struct {
	Probe  uint32
	Amount int64
	// Seed determines the padding.
	Seed uint64
}

// PaddingBytes and the 8 bytes of the amount make a payload as large as the bare pipeline's.
const PaddingBytes = 100

// Pad fills buf with the measurement's padding. It is random, so that compression gains nothing.
func (m Measurement) Pad(buf []byte) {
	r := rand.NewPCG(m.Seed, 0x9ad)
	for ; len(buf) >= 8; buf = buf[8:] {
		binary.LittleEndian.PutUint64(buf, r.Uint64())
	}
	var rest [8]byte
	binary.LittleEndian.PutUint64(rest[:], r.Uint64())
	copy(buf, rest[:])
}

// Feed draws measurements without end, for each probe as many as for any other.
type Feed struct {
	probes uint32
	r      *rand.Rand
}

// NewFeed draws for so many probes. The same seed draws the same.
func NewFeed(probes uint32, seed uint64) *Feed {
	return &Feed{probes: probes, r: rand.New(rand.NewPCG(seed, 0x3ea5))}
}

// Next never fails.
func (f *Feed) Next() (Measurement, error) {
	return Measurement{f.r.Uint32N(f.probes), f.r.Int64N(20_000) + 1, f.r.Uint64()}, nil
}

// grain of a run that has the number. A run is known by the source of its events.
func grain(source string, number uint32) string {
	return "probe/" + strings.TrimPrefix(source, "loadtest/") + "-" + strconv.FormatUint(uint64(number), 10)
}

// Events are the measurements as events of the run's probes, in the same order. All carry the source.
func Events(source string, all []Measurement) []*granaryv1.Event {
	events := make([]*granaryv1.Event, len(all))
	measured := probev1.Measured{Padding: make([]byte, PaddingBytes)}
	for i, m := range all {
		measured.Amount = m.Amount
		m.Pad(measured.Padding)
		payload, err := measured.MarshalVT()
		if err != nil {
			panic(err) // the generated code of a flat message has no way to fail
		}
		events[i] = &granaryv1.Event{Grain: grain(source, m.Probe), Source: source, Type: "granary.probe.v1.Measured", Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}
	}
	return events
}

// Recount is what the probes of a run hold.
type Recount struct {
	// Probes that were told something, and Measured how often, all together.
	Probes   uint64 `json:"probes"`
	Measured uint64 `json:"measured"`
}

// readers is how many probes are read at a time.
const readers = 32

// Count reads the probes of a run that the feed drew for.
func (f *Feed) Count(ctx context.Context, conn grpc.ClientConnInterface, source string) (*Recount, error) {
	var probes, measured atomic.Uint64
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(readers)
	service := granaryv1.NewGrainServiceClient(conn)
	for number := range f.probes {
		group.Go(func() error {
			r, err := service.Get(ctx, &granaryv1.GetRequest{Grain: grain(source, number)})
			if err != nil || r.GetSeq() == 0 {
				return err
			}
			var p probev1.Probe
			if err := p.UnmarshalVT(r.GetState().GetValue()); err != nil {
				return fmt.Errorf("%s: %w", grain(source, number), err)
			}
			probes.Add(1)
			measured.Add(p.GetMeasured())
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return &Recount{probes.Load(), measured.Load()}, nil
}

// Wrong says what is wrong with the recount of a run in which so many events were acknowledged and so many have no known outcome; empty:
// nothing is.
func (r *Recount) Wrong(acknowledged, unknown uint64) string {
	switch {
	case r.Measured < acknowledged:
		return fmt.Sprintf("missing %d of %d acknowledged", acknowledged-r.Measured, acknowledged)
	case r.Measured > acknowledged+unknown:
		return fmt.Sprintf("counted %d more than were sent", r.Measured-acknowledged-unknown)
	}
	return ""
}
