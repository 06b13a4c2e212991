package plan

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// groupSize lines fit in the effects of a turn.
const groupSize = 1000

// linkChildren skips a parent that is missing, as in a [keySpec].
func (v *Version) linkChildren() {
	for _, e := range v.Events {
		e.parent = v.Event(e.Parent)
		if e.parent != nil {
			e.parent.children = append(e.parent.children, e)
		}
	}
}

// findLines lets a new type of line start with its apply, and a changed one with its activation.
func (a *App) findLines() {
	a.lines = map[string][]*Event{}
	for _, v := range slices.Compact([]*Version{a.Active, a.Newest()}) {
		for _, e := range v.Events {
			if e.Each != "" && a.Event(e.Name) == e {
				a.lines[e.Parent] = append(a.lines[e.Parent], e)
			}
		}
	}
}

// LinesOf returns the types of lines that a type of event makes.
func (a *App) LinesOf(event string) []*Event { return a.lines[event] }

// LineGroups returns the lines of an event, for the turn with a seq.
func (s *Stored) LineGroups(seq uint64) []*pb.Lines {
	groups, _ := s.CheckedLineGroups(seq)
	return groups
}

// CheckedLineGroups is [Stored.LineGroups] for an event that another version of the app may have checked. With a fault,
// the groups lack the types of lines that exceed the limits.
func (s *Stored) CheckedLineGroups(seq uint64) ([]*pb.Lines, *FieldError) {
	e := s.event
	if e.Mark != nil || s.app.LinesOf(e.Type) == nil {
		return nil, nil
	}
	return s.app.lineGroups(e.Type, e.Json, &pb.Event{Time: s.Time, History: e.History, Live: e.Live,
		ImportId: e.ImportId, PredatesFeed: e.PredatesFeed, LaggingFeeds: e.LaggingFeeds, Chain: e.Chain,
		Line: &pb.Line{Seq: seq, Arrived: s.arrived, MessageId: e.Cause.GetMessageId()}})
}

// lineGroups returns the types of lines that fit in the limits, with those of the active version first.
func (a *App) lineGroups(event, text string, header *pb.Event) (groups []*pb.Lines, fault *FieldError) {
	for _, line := range a.LinesOf(event) {
		more := append(groups, line.groups(line.parent.Read(text), header)...)
		if excess := checkGroups(more); excess != nil {
			fault = fieldError(line.Each, "%v", excess)
			continue
		}
		groups = more
	}
	return groups, fault
}

// Lines returns the lines of an event as they will be stored.
func (s *Stored) Lines() (lines []Stored) {
	for _, line := range ExpandLines(s.LineGroups(0)...) {
		lines = append(lines, s.app.Read(line, s.arrived))
	}
	return lines
}

// groups returns the lines of this type for the fields of a parent.
func (e *Event) groups(parent Row, header *pb.Event) (groups []*pb.Lines) {
	index := e.parent.fields[e.Each]
	list, _ := parent[index].([]any)
	others := slices.Clone(parent)
	others[index] = nil
	for elements := range slices.Chunk(list, groupSize) {
		g := &pb.Lines{Shared: proto.CloneOf(header), Id: e.parent.ID(parent)}
		g.Shared.Type, g.Shared.Json = e.Name, FlatJSON(e.parent.Fields, others)
		g.Shared.Line.Position = uint32(1 + len(groups)*groupSize)
		for _, element := range elements {
			g.Elements = append(g.Elements, withoutBraces(encodeJSON(element)))
		}
		groups = append(groups, g)
	}
	return groups
}

// ExpandLines returns the events of some groups. Turns send them, so their bytes must not change.
func ExpandLines(groups ...*pb.Lines) (lines []*pb.Event) {
	for _, g := range groups {
		for i, element := range g.Elements {
			line := proto.CloneOf(g.Shared)
			line.Line.Position += uint32(i)
			members := []string{withoutBraces(line.Json), element}
			if g.Id != "" {
				members = append(members, `"`+spec.LineID+`":`+encodeJSON(g.Id+"/"+strconv.Itoa(int(line.Line.Position))))
			}
			members = slices.DeleteFunc(members, func(m string) bool { return m == "" })
			line.Json = "{" + strings.Join(members, ",") + "}"
			lines = append(lines, line)
		}
	}
	return lines
}

// CountLines returns the number of lines in some groups.
func CountLines(groups []*pb.Lines) (n int) {
	for _, g := range groups {
		n += len(g.Elements)
	}
	return n
}

// FlatJSON returns an object with the values of a row under the names of their fields.
func FlatJSON(fields []*appv1.Field, row Row) string {
	var members []string
	for i, f := range fields {
		if row[i] != nil {
			members = append(members, `"`+f.Name+`":`+encodeJSON(row[i]))
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

func encodeJSON(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	if err != nil { // a computed value that no field could read, such as an infinity
		return "null"
	}
	return strings.TrimSuffix(text.String(), "\n")
}

func withoutBraces(object string) string { return object[1 : len(object)-1] }
