package testclient

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/verify"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

// Markers for the data that a test erases, and for the data that must remain.
const (
	ErasedKey  = "erased-key-7f3a"
	ErasedText = "erased-text-91c4"
	KeptText   = "kept-text-52be"
)

// SetPolicy sets a retention policy.
func (c Client) SetPolicy(p *retention.Policy) {
	c.T.Helper()
	_, err := granaryv1.NewRetentionServiceClient(c.Conn).SetPolicy(c.T.Context(), &granaryv1.SetPolicyRequest{Policy: p})
	c.Must(err)
}

// Resume ends a pause of retention, and returns it or nil.
func (c Client) Resume() (ended *granaryv1.RetentionPause) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		r, err := granaryv1.NewRetentionServiceClient(c.Conn).ResumeRetention(c.T.Context(),
			&granaryv1.ResumeRetentionRequest{})
		ended = r.GetEnded()
		return err
	})
	return ended
}

// Find returns the files that have a marker; see [testdisk.FilesWith].
func (c Client) Find(dir, marker string) []string {
	c.T.Helper()
	found, err := testdisk.FilesWith(c.T.Context(), dir, marker)
	c.Must(err)
	return found
}

// ExpectErased checks that no file has [ErasedKey] or [ErasedText], and that one type of file has [KeptText].
func (c Client) ExpectErased(dir, extension string) {
	c.T.Helper()
	if left := slices.Concat(c.Find(dir, ErasedKey), c.Find(dir, ErasedText)); len(left) > 0 {
		c.T.Errorf("deleted grains remain in %q", left)
	}
	if kept := c.Find(dir, KeptText); !strings.Contains(fmt.Sprint(kept), extension+" decoded") {
		c.T.Errorf("no %s file has the surviving grain: %q", extension, kept)
	}
}

// StoredKeys lists the grains of a kind, also of a hidden one.
func (c Client) StoredKeys(kind string) (keys []string) {
	c.T.Helper()
	shards := shardcall.Caller{Router: c.Router}
	for shard := range uint64(c.Router.Table().Len()) {
		var list *actors.List
		testkit.SucceedsSoon(c.T, func() error {
			list = &actors.List{Kind: kind, Limit: 1000}
			return shards.Fetch(c.T.Context(), shard+1, &actors.Read{List: list})
		})
		for _, g := range list.Grains {
			keys = append(keys, g.Key)
		}
	}
	return keys
}

// Split splits a shard, and returns the new one.
func (c Client) Split(shard uint64) (created uint64) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), testkit.Timeout)
	defer cancel()
	testkit.SucceedsSoon(c.T, func() error {
		r, err := granaryv1.NewClusterServiceClient(c.Conn).SplitShard(ctx, &granaryv1.SplitShardRequest{Shard: shard})
		if status.Code(err) != codes.Aborted { // the node may not know yet that an earlier change has ended
			c.Must(err)
		}
		created = r.GetNewShard()
		return err
	})
	return created
}

// Verify checks the directory of a stopped node.
func (c Client) Verify(o verify.Options) {
	c.T.Helper()
	report, err := verify.Run(c.T.Context(), o)
	c.Must(err)
	if !report.OK() {
		c.T.Errorf("verify of %s: %v", o.Dir, report.Findings)
	}
}
