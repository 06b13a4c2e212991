package plan

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// AmountScale is that of the amounts of labels.
	AmountScale    = aggregate.AmountScale
	maxLabelAmount = 1e12
)

// Label is a label of one version.
type Label struct {
	*appv1.LabelSpec
	*pb.LabelVersion
	// Adjusts is as in [spec.Adjusts].
	Adjusts bool
	// UnlessID is the id of the label that its unless names, or 0.
	UnlessID uint32
	// amountsUnless is as in [pb.Expected].
	amountsUnless []uint32
}

func newLabel(version *pb.Version, index int) *Label {
	declared := version.Spec.Labels[index]
	l := &Label{LabelSpec: declared, LabelVersion: version.Labels[index]}
	l.Adjusts = spec.Adjusts(version.Spec, l.Name)
	idOf := func(name string) uint32 { return version.Labels[spec.Index(version.Spec.Labels, name)].Id }
	if l.Unless != "" {
		l.UnlessID = idOf(l.Unless)
	}
	for _, entity := range version.Spec.Entities {
		for _, f := range entity.Features {
			if f.AmountOf == l.Name && f.Unless != "" && !slices.Contains(l.amountsUnless, idOf(f.Unless)) {
				l.amountsUnless = append(l.amountsUnless, idOf(f.Unless))
			}
		}
	}
	return l
}

// id returns 0 for nil.
func (l *Label) id() uint32 {
	if l == nil {
		return 0
	}
	return l.Id
}

// Expected returns what the case of an event must know of the label.
func (l *Label) Expected() *pb.Expected {
	return &pb.Expected{Label: l.Id, Since: l.Since, Rebuilt: l.Rebuilt, Fact: l.Fact, Adjusts: l.Adjusts,
		Unless: l.UnlessID, AmountsUnless: l.amountsUnless}
}

// Maturity returns the age in microseconds at which an unlabelled event counts as false, with otherwise: false.
func (l *Label) Maturity() int64 {
	return cmp.Or(l.AfterMicros, (learn.DefaultMaturityDays * duration.Day).Microseconds())
}

// LabelSource is a label as a type of event gives it.
type LabelSource struct {
	*Label
	event  *Event
	field  int
	item   int              // or -1
	amount int              // or -1
	value  *rule.Expression // nil for true
	where  *rule.Expression // nil for true
	scheme uint32           // the [AliasScheme] of the labelled event
}

// LabelKey returns the key of a label's trainer, and of the grain with its models.
func LabelKey(app string, label uint32) string {
	return app + "/" + strconv.FormatUint(uint64(label), 16)
}

// CaseKey returns the key of an event's case.
func CaseKey(app, event, id string) string { return app + "/" + event + "/" + id }

// ValidID reports whether a text can be the id of an event.
func ValidID(id string) bool {
	return len(id) <= MaxIDBytes && !strings.ContainsFunc(id, unicode.IsControl)
}

// Label returns a label, or nil.
func (v *Version) Label(name string) *Label { return spec.Find(v.Labels, name) }

func (v *Version) compileLabels(e *Event) (fault *rule.Fault) {
	for _, label := range v.Labels {
		if label.Event == e.Name {
			e.Labels = append(e.Labels, label)
		}
		for _, s := range label.Sources {
			if s.Event != e.Name {
				continue
			}
			source := &LabelSource{Label: label, event: e, field: e.fields[s.Field], item: spec.Index(e.Fields, s.Item),
				amount: spec.Index(e.Fields, s.Amount), scheme: AliasScheme(v.Spec, label.Event)}
			source.value, fault = e.compileOptional(s.Value)
			if fault == nil {
				source.where, fault = e.compileOptional(s.Where)
			}
			if fault != nil {
				return fault
			}
			e.Gives = append(e.Gives, source)
		}
	}
	return nil
}

// Read returns the label that a stored event gives, with the id of the labelled event. It returns nil if the event
// lacks a valid id or does not meet the label's condition, or if the value is null.
func (s *LabelSource) Read(json string, arrived int64) (id string, _ *pb.Label) {
	return s.ReadAt(json, 0, arrived)
}

// ReadAt is [LabelSource.Read] for an event with a [pb.Event.Time].
func (s *LabelSource) ReadAt(json string, given, arrived int64) (id string, _ *pb.Label) {
	row := s.event.Read(json)
	if s.where != nil && s.where.Evaluate(row) != true {
		return "", nil
	}
	var value any = true
	if s.value != nil {
		value = s.value.Evaluate(row)
	}
	if row[s.field] != nil {
		id = KeyText(row[s.field])
	}
	if id == "" || value == nil || !ValidID(id) {
		return "", nil
	}
	var item uint64
	if s.item >= 0 {
		if row[s.item] == nil {
			return "", nil
		}
		item = ItemHash(KeyText(row[s.item]))
		id = shownID(id, item)
	}
	imported := s.event.Implicit && gjson.Get(json, spec.LabelImportedMember).Type == gjson.True
	at, untimed := s.event.Time(row, cmp.Or(given, arrived)), given == 0 && s.event.Time(row, -1) < 0
	return id, &pb.Label{Id: s.Id, Name: s.Name, Value: value == true, Time: at, Untimed: untimed, Arrived: arrived,
		Imported: imported, Item: item, Amount: s.amountIn(row), Amounts: s.amountsIn(row), Fact: s.Fact,
		AliasScheme: s.scheme}
}

func (s *LabelSource) amountsIn(row Row) pb.Amounts {
	switch {
	case s.amount < 0 || row[s.amount] == nil || spec.IsRanked(s.event.file, s.Event):
		return pb.Amounts_AMOUNTS_UNSPECIFIED
	case s.Running:
		return pb.Amounts_AMOUNTS_RUNNING
	}
	return pb.Amounts_AMOUNTS_ADDED
}

// exceedsAmount reports whether a feature would get less than the amount of a row.
func (s *LabelSource) exceedsAmount(row Row) bool {
	return s.amountsIn(row) != pb.Amounts_AMOUNTS_UNSPECIFIED && math.Abs(InputOf(row[s.amount], nil)) > maxLabelAmount
}

func (s *LabelSource) amountIn(row Row) int64 {
	if s.amount < 0 {
		return 0
	}
	if whole, ok := row[s.amount].(int64); ok {
		return min(max(whole, -maxLabelAmount), maxLabelAmount) * AmountScale
	}
	amount, _ := row[s.amount].(float64)
	return int64(math.Round(min(max(amount, -maxLabelAmount), maxLabelAmount) * AmountScale))
}

// IDField returns the name of the field with the id of the labelled event.
func (s *LabelSource) IDField() string { return s.event.Fields[s.field].Name }

// caseOf takes an id from [LabelSource.Read]. The items of a list share its case.
func (s *LabelSource) caseOf(id string) string {
	if s.item < 0 {
		return CaseKey(s.event.app, s.Event, id)
	}
	return CaseKey(s.event.app, spec.Find(s.event.file.Events, s.Event).ShownBy, id[:len(id)-shownSuffix])
}

// Marked returns the message that takes a mark of a stored event to its owner.
func Marked(e *pb.Event, mark *pb.Mark) *pb.Event {
	return &pb.Event{Type: e.Type, Json: e.Json, Time: e.Time, Mark: mark}
}

// Replaces reports whether a value of a label wins over an earlier one, which may be nil.
func Replaces(next, earlier *pb.Label) bool {
	switch {
	case earlier == nil:
		return true
	case next.Imported != earlier.Imported:
		return earlier.Imported
	}
	return cmp.Or(cmp.Compare(next.Time, earlier.Time), cmp.Compare(next.Arrived, earlier.Arrived)) >= 0
}

// OriginOf returns the origin of the labels that a stored event gives.
func OriginOf(json string) uint32 { return max(1, uint32(xxhash.Sum64String(json))) }

// rowOrigin is the origin of the labels that their rows hold.
const rowOrigin = 1

// LabelOfRow returns the value that a row from a journal time holds for the label with an id.
func LabelOfRow(l *pb.RowLabel, id uint32, arrived int64) *pb.Label {
	return &pb.Label{Id: id, Name: l.Name, Time: l.Time, Arrived: arrived, Imported: true, Origin: rowOrigin}
}

// IsLabelOfRow reports whether [LabelOfRow] has made a label.
func IsLabelOfRow(l *pb.Label, arrived int64) bool {
	return l.Origin == rowOrigin && l.Arrived == arrived
}
