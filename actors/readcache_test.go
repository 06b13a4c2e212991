package actors

import (
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
)

func TestReadCacheFollowsTurns(t *testing.T) {
	type blob = *wrapperspb.BytesValue
	handlers := grains.Handlers[blob]{grains.On(func(*grains.Turn, blob, blob) error { return nil })}
	s, state := &Shard{}, wrapperspb.Bytes(make([]byte, 2000))
	a := &activation{resident: true, kind: grains.Kind[blob]{Name: "blob", Version: 1, Handlers: handlers}.MustDefine(), state: state}
	for a.seq = 1; a.seq < 4; a.seq++ {
		state.Value[1999] = byte(a.seq)
		for read := range 3 {
			data, err := s.encodeForRead(a)
			if err != nil || data[len(data)-1] != byte(a.seq) || s.residents.bytes != int64(min(read, 1)*len(data)) {
				t.Fatalf("read %d at seq %d is stale or miscounted: %v, %d bytes held", read, a.seq, err, s.residents.bytes)
			}
		}
	}
}
