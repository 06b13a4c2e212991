// Package legacy infers which kind versions run in a cluster at the initial cluster version, whose meta group
// does not record them. It can be deleted when upgrades from that version are no longer supported.
package legacy

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const askTimeout = time.Second

// Versions collects evidence from local journals and other members. The zero value is ready for concurrent use.
type Versions struct {
	mu       sync.RWMutex
	seen     map[string]uint32
	answered bool // a member listed its kinds, so an unseen kind is new
}

// Observe records that a version of a kind has run in the cluster.
func (v *Versions) Observe(kind string, version uint32) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.seen == nil {
		v.seen = map[string]uint32{}
	}
	v.seen[kind] = max(v.seen[kind], version)
}

// Version returns the version of a kind to run, or 0 if the other members lack it. Without evidence it is the oldest
// in this binary, which an older binary is the most likely to have.
func (v *Versions) Version(kind *grains.Definition) uint32 {
	v.mu.RLock()
	defer v.mu.RUnlock()
	if version := v.seen[kind.Name]; version != 0 || v.answered {
		return version
	}
	return kind.AtLeast(0).Version
}

// Ask lists the kinds at the API addresses of other members, and reports whether any has answered.
func (v *Versions) Ask(ctx context.Context, addresses []string, creds credentials.TransportCredentials) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, address := range addresses {
		wg.Go(func() { v.ask(ctx, address, creds) })
	}
	wg.Wait()
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.answered
}

func (v *Versions) ask(ctx context.Context, address string, creds credentials.TransportCredentials) {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(creds), grpc.WithNoProxy())
	if err != nil {
		return
	}
	defer conn.Close()
	list, err := granaryv1.NewKindServiceClient(conn).List(ctx, &granaryv1.KindServiceListRequest{})
	if err != nil {
		return
	}
	for _, kind := range list.GetKinds() {
		v.Observe(kind.GetName(), kind.GetVersion())
	}
	v.mu.Lock()
	v.answered = true
	v.mu.Unlock()
}
