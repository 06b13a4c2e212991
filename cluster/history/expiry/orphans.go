package expiry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/persistence/retention"
)

// listPage is how many keys one read returns.
const listPage = 256

type prefixRequest struct{ Kind, Prefix, After string }

var deletePrefix = register("retention.DeletePrefix", func(w actors.Writer, q prefixRequest) (string, error) {
	return w.DeletePrefix(q.Kind, q.Prefix, q.After)
})

// DeleteOrphans deletes the grains of a shard that [retention.Filter.Orphaned] selects. It works from what is stored,
// so the next call finds what a crash or a late write has left.
func DeleteOrphans(ctx context.Context, c shardcall.Caller, shard uint64, filters map[string]retention.Filter) error {
	for _, kind := range slices.Sorted(maps.Keys(filters)) {
		if orphaned := filters[kind].Orphaned; orphaned != nil {
			if err := deleteOrphans(ctx, c, shard, kind, orphaned); err != nil {
				return fmt.Errorf("cannot delete orphaned grains of kind %q: %w", kind, err)
			}
		}
	}
	return nil
}

func deleteOrphans(
	ctx context.Context, c shardcall.Caller, shard uint64, kind string, orphaned func(string) bool,
) error {
	return EachOwner(ctx, c, shard, kind, func(owner, key string) (err error) {
		q := prefixRequest{Kind: kind, Prefix: owner + "/"}
		for more := orphaned(key); more && err == nil; more = q.After != "" {
			q.After, err = call(ctx, deletePrefix, c, shard, q)
		}
		return err
	})
}

// EachOwner calls visit with the first key of each owner in a shard. The owner is the part before the first slash. One
// that is also a key by itself is visited twice.
func EachOwner(ctx context.Context, c shardcall.Caller, shard uint64, kind string, visit func(owner, key string) error,
) error {
	for after := ""; ; {
		page := &actors.List{Kind: kind, After: after, Limit: listPage}
		if err := c.Fetch(ctx, shard, &actors.Read{List: page}); err != nil {
			return cause(ctx, err)
		}
		for _, g := range page.Grains {
			if g.Key <= after {
				continue
			}
			owner, _, owned := strings.Cut(g.Key, "/")
			if after = g.Key; owned {
				after = max(after, owner+"/"+string(unicode.MaxRune)) // skips the owner's other grains
			}
			if err := visit(owner, g.Key); err != nil {
				return err
			}
		}
		if len(page.Grains) < listPage {
			return nil
		}
	}
}
