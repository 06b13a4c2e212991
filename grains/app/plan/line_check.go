package plan

import (
	"time"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Limits of all lines of one event.
const (
	MaxLines = 2000
	// maxLinesBytes bounds their JSON, in which each repeats the parent's fields.
	maxLinesBytes = 2 << 20
	// maxGroupsBytes bounds the groups in the value of the parent's turn.
	maxGroupsBytes = 160 << 10
)

// checkLines refuses a new event unless its lines, and those of its timers, are valid events.
func (e *Event) checkLines(row Row, now time.Time) *FieldError {
	var all []*pb.Lines
	for _, child := range e.children {
		if child.Each == "" {
			if fault := child.checkLines(row, now); fault != nil { // a timer has the same fields
				return fault
			}
			continue
		}
		groups := child.groups(row, &pb.Event{Line: &pb.Line{}})
		all = append(all, groups...)
		if fault := checkGroups(all); fault != nil {
			return fieldError(child.Each, "%v", fault)
		}
		for _, line := range ExpandLines(groups...) {
			if _, fault := child.Check(line.Json, now); fault != nil {
				return fieldError(child.Each, "%s %d: %v", child.Name, line.Line.Position, fault)
			}
		}
	}
	return nil
}

// CheckPendingLines bounds the lines that the active and the pending version make of a checked event together.
func (a *App) CheckPendingLines(event, json string) *FieldError {
	if a.Pending == nil {
		return nil
	}
	_, fault := a.lineGroups(event, json, &pb.Event{Line: &pb.Line{}})
	if fault != nil {
		fault.Reason += " (the lines of the active and the pending version count together until the backfill has ended)"
	}
	return fault
}

func checkGroups(groups []*pb.Lines) *FieldError {
	grouped, expanded := 0, 0
	for _, g := range groups {
		shared := len(g.Shared.Json) + len(g.Id)
		grouped += shared
		for _, element := range g.Elements {
			grouped += len(element)
			expanded += shared + len(element)
		}
	}
	switch n := CountLines(groups); {
	case n > MaxLines:
		return fieldError("", "the event makes %d lines; at most %d are allowed; split the event", n, MaxLines)
	case grouped > maxGroupsBytes:
		return fieldError("", "the event's lines have over %d KiB of different values; split the event", maxGroupsBytes>>10)
	case expanded > maxLinesBytes:
		return fieldError("", "the event's lines have over %d MiB, because each repeats its other fields; split the event, "+
			"or declare fewer fields", maxLinesBytes>>20)
	}
	return nil
}
