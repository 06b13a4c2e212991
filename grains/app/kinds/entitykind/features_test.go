package entitykind

import (
	"bytes"
	"slices"
	"testing"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func FuzzDecodeRequest(f *testing.F) {
	request := noError((&pb.EvaluateRequest{Queries: []*pb.Query{{Series: 1, Window: 5}, {}, {Series: 2}}, At: 7,
		Samples: []byte{4, 0}}).MarshalVT())
	for _, seed := range [][]byte{nil, request, request[:3], slices.Concat(request, request), {0x0a, 1, 0x08}} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		got, want := &pb.EvaluateRequest{}, &pb.EvaluateRequest{}
		gotErr, wantErr := decodeRequest(got, data), want.UnmarshalVT(data)
		if (gotErr == nil) != (wantErr == nil) || !bytes.Equal(noError(got.MarshalVT()), noError(want.MarshalVT())) {
			t.Errorf("got %v, %v; want %v, %v", got, gotErr, want, wantErr)
		}
	})
}
