package faults

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/dropped"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// keepDropped is how long a dropped member stays listed after its latest report.
const keepDropped = 30 * day

// addDropped moves the reported names to the end of a list, and forgets those that are too old or have no room.
func addDropped(members []*pb.DroppedMember, names []string, now int64) []*pb.DroppedMember {
	members = slices.DeleteFunc(members, func(m *pb.DroppedMember) bool {
		return now-m.Time >= keepDropped || slices.Contains(names, m.Name)
	})
	for _, name := range names {
		members = append(members, &pb.DroppedMember{Name: name, Time: now})
	}
	return members[max(0, len(members)-dropped.MaxNames):]
}

// Dropped returns the names that a type of event lists at a time, the least recently reported first. The unreported
// ones count as the latest.
func Dropped(s *pb.Faults, event string, unreported []string, now int64) (names []string) {
	var members []*pb.DroppedMember
	for _, e := range s.Events {
		if e.Event == event {
			members = slices.Clone(e.Dropped)
		}
	}
	for _, m := range addDropped(members, unreported, now) {
		names = append(names, m.Name)
	}
	return names
}
