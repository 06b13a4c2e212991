package segment

import (
	"context"
	"encoding/binary"

	"github.com/granary-dev/granary/persistence/archive"
)

// Describe reads the description of a segment that no manifest lists.
func Describe(ctx context.Context, store archive.Store, name string) (Info, error) {
	o, err := store.Stat(ctx, name)
	if err != nil {
		return Info{}, err
	}
	r := &Reader{store: store, cache: NewCache(extentBytes), info: Info{Name: name, Size: o.Size}}
	checksum, err := r.read(ctx, section{offset: o.Size - checksumBytes, size: checksumBytes})
	if err != nil {
		return Info{}, err
	}
	r.info.Checksum = binary.LittleEndian.Uint64(checksum)
	if r, err = Open(ctx, store, r.info, nil); err != nil {
		return Info{}, err
	}
	return r.Info(), nil
}
