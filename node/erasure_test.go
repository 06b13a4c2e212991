package node

import (
	"cmp"
	"fmt"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/codes"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

const erasedKey, erasedText, keptText = testclient.ErasedKey, testclient.ErasedText, testclient.KeptText

func (c *retaining) delete(key string) {
	c.t.Helper()
	c.Retry(codes.OK, func() error {
		_, err := granaryv1.NewRetentionServiceClient(c.Conn).DeleteGrain(c.t.Context(),
			&granaryv1.DeleteGrainRequest{Grain: "note/" + key})
		return err
	})
}

func TestErasureLeavesNoBytes(t *testing.T) {
	t.Parallel()
	simtime.Run(t, "standalone", func(t *testing.T) { testErasure(newRetaining(t, 1, false, false), 0) })
	simtime.Run(t, "local segments and a split", func(t *testing.T) { testErasure(newRetaining(t, 3, false, false), 1) })
	simtime.Run(t, "shared archive and two splits", func(t *testing.T) { testErasure(newRetaining(t, 3, true, false), 2) })
}

func testErasure(c *retaining, splits int) {
	keys := []string{"reused"}
	for i := range 8 {
		keys = append(keys, fmt.Sprint(erasedKey, i))
	}
	c.write("kept", keptText)
	for _, key := range keys {
		c.write(key, "remind "+erasedText, "reject "+erasedText, "fail "+erasedText)
	}
	c.compact()
	for _, key := range keys {
		c.write(key, "unsealed "+erasedText)
	}
	c.delete(keys[1]) // both halves inherit this erasure
	for shard := range uint64(splits) {
		c.split(0, shard+1)
	}
	for i, key := range keys {
		if i%2 == 0 {
			c.write(key, "delete "+erasedText)
		} else {
			c.delete(key)
		}
		c.Expect(c.state(key, 0, codes.OK)+c.history(key), "")
	}
	c.write("reused", "new")
	c.Expect(c.history("reused"), "new")
	c.compact()

	c.write(keys[2], "remind "+erasedText) // a retry
	c.Expect(c.state("reused", 1, codes.OK)+c.history("reused")+c.history("kept"), "newnew"+keptText)
	c.stopAndVerify()
	for _, dir := range c.dirs {
		c.ExpectErased(dir, ".sst")
		c.ExpectErased(cmp.Or(c.urls[0], filepath.Join(dir, "segments")), ".seg")
	}
}
