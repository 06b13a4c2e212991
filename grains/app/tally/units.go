package tally

import (
	"slices"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxUnits is the size of a group's sketch, which keeps the smallest hashes (KMV).
const maxUnits = 64

func addUnit(c *pb.ListCount, unit uint32) {
	i, found := slices.BinarySearch(c.Units, unit)
	if !found && i < maxUnits {
		c.Units = slices.Insert(c.Units[:min(len(c.Units), maxUnits-1)], i, unit)
	}
}

// Units returns the number of distinct units in a group. An estimate has a standard error of 13%.
func Units(c *pb.ListCount) (n float64, exact bool) {
	if len(c.Units) < maxUnits {
		return float64(len(c.Units)), true
	}
	return (maxUnits - 1) * (1 << 32) / float64(c.Units[maxUnits-1]), false
}
