package table

import (
	"runtime"
	"sync"
	"weak"

	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// migrations keeps each result of migrated for as long as its argument is in memory.
var migrations sync.Map

// migrated converts the block and allow lists of version 1 of their kind. Decisions read that form until the next
// change. The result is shared.
func migrated(old []*pb.ListedKeys) *pb.Lists {
	id := weak.Make(old[0]) // each turn of version 1 replaces all elements
	if s, ok := migrations.Load(id); ok {
		return s.(*pb.Lists)
	}
	rows := map[bool][]Row{}
	for _, list := range old {
		for i, key := range list.Keys {
			blocked := list.Blocked[i]
			rows[blocked] = append(rows[blocked], Row{scopedKey(list.Name, key), valuesUntil(list.Until[i])})
		}
	}
	block, _ := Table{}.withRows(spec.BlockList, rows[true])
	allow, _ := Table{}.withRows(spec.AllowList, rows[false])
	s := &pb.Lists{}
	BuiltIn{block, allow}.StoreIn(s)
	migrations.Store(id, s)
	runtime.AddCleanup(old[0], migrations.Delete, any(id))
	return s
}
