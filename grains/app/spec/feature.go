package spec

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/internal/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// shortList is the largest n of version 1 of the app kinds. Each such part of a longer list counts as a text feature,
// which keeps the bound on the size of a row.
const shortList = 100

// signature is what an aggregate takes and returns.
type signature struct {
	aggregate appv1.Aggregate
	inputs    []appv1.Type
	// result is 0 for the type of the input.
	result appv1.Type
	// ofEvents means that the field is optional, and that a label may stand for the event.
	ofEvents bool
	// ofLabel means that it takes only a label.
	ofLabel bool
	maxN    float64
}

const (
	typeInt    = appv1.Type_TYPE_INT
	typeDouble = appv1.Type_TYPE_DOUBLE
	typeBool   = appv1.Type_TYPE_BOOL
	typeTime   = appv1.Type_TYPE_TIME
	typeString = appv1.Type_TYPE_STRING
	typeList   = appv1.Type_TYPE_LIST
)

var (
	numbers   = []appv1.Type{typeInt, typeDouble}
	summable  = []appv1.Type{typeInt, typeDouble, typeBool}
	orderable = []appv1.Type{typeInt, typeDouble, typeTime}
	anyType   = []appv1.Type{typeString, typeInt, typeDouble, typeBool, typeTime}

	signatures = map[string]signature{
		"count":        {aggregate: appv1.Aggregate_AGGREGATE_COUNT, inputs: anyType, result: typeInt, ofEvents: true},
		"sum":          {aggregate: appv1.Aggregate_AGGREGATE_SUM, inputs: summable},
		"avg":          {aggregate: appv1.Aggregate_AGGREGATE_AVG, inputs: summable, result: typeDouble},
		"min":          {aggregate: appv1.Aggregate_AGGREGATE_MIN, inputs: orderable},
		"max":          {aggregate: appv1.Aggregate_AGGREGATE_MAX, inputs: orderable},
		"stddev":       {aggregate: appv1.Aggregate_AGGREGATE_STDDEV, inputs: numbers, result: typeDouble},
		"distinct":     {aggregate: appv1.Aggregate_AGGREGATE_DISTINCT, inputs: anyType, result: typeInt},
		"quantile":     {aggregate: appv1.Aggregate_AGGREGATE_QUANTILE, inputs: numbers, result: typeDouble},
		"top":          {aggregate: appv1.Aggregate_AGGREGATE_TOP, inputs: anyType, maxN: MaxTop},
		"first":        {aggregate: appv1.Aggregate_AGGREGATE_FIRST, inputs: anyType},
		"last":         {aggregate: appv1.Aggregate_AGGREGATE_LAST, inputs: anyType, maxN: MaxLast},
		"rate":         {aggregate: appv1.Aggregate_AGGREGATE_RATE, result: typeDouble, ofLabel: true},
		"streak":       {aggregate: appv1.Aggregate_AGGREGATE_STREAK, result: typeInt, ofLabel: true},
		"since_streak": {aggregate: appv1.Aggregate_AGGREGATE_SINCE_STREAK, result: typeDouble, ofLabel: true},
		"clean":        {aggregate: appv1.Aggregate_AGGREGATE_CLEAN, result: typeInt, ofLabel: true},
		"together": {aggregate: appv1.Aggregate_AGGREGATE_TOGETHER, inputs: []appv1.Type{typeString, typeInt},
			maxN: aggregate.MaxTogether},
		"since_first": {aggregate: appv1.Aggregate_AGGREGATE_SINCE_FIRST, inputs: anyType, result: typeDouble,
			ofEvents: true},
		"since_last": {aggregate: appv1.Aggregate_AGGREGATE_SINCE_LAST, inputs: anyType, result: typeDouble,
			ofEvents: true},
	}
	aggregateNames = slices.Sorted(maps.Keys(signatures))
)

// KeepsText reports whether a feature needs the texts of its samples, and not only their hashes.
func KeepsText(f *appv1.Feature) bool { return f.Type == typeString }

// feature adds one feature for each window. It returns the events that must have the entity's key.
func (p *parser) feature(entity *appv1.EntitySpec, def pair) []*appv1.EventSpec {
	before := len(p.problems)
	name := p.name(def.key, "a feature", plainName, nil)
	keys := append(slices.Clip(aggregateNames), "over", "where", "q", "n", "as", "outcome", "rule", "by", "damped",
		"unless", "ahead", "session", "since")
	o := p.options(def.value, "a feature", keys...)
	used := slices.DeleteFunc(slices.Clone(aggregateNames), func(name string) bool { return o[name] == nil })
	if len(p.problems) > before {
		return nil
	} else if len(used) != 1 {
		p.fail(def.key, "a feature needs exactly one of %s; for example {count: %s, over: 1d}",
			strings.Join(aggregateNames, ", "), p.spec.Events[0].Name)
		return nil
	}
	s := signatures[used[0]]
	f := &appv1.Feature{Name: name, Aggregate: s.aggregate, Type: s.result}
	event := p.input(f, o[used[0]], s)
	if event == nil {
		return nil
	}
	p.parameters(f, o, s, def.key)
	f.Whole = isWhole(f, event)
	p.together(entity, f, o)
	p.decisionFilter(f, o, def.key)
	p.unless(f, o["unless"])
	p.windowBounds(entity, f, o)
	if !PairsList(f) {
		f.Role = p.featureRole(entity, event, o["as"], def.key)
	}
	if n := o["where"]; n != nil {
		f.Where, _ = p.condition(n, "where", FieldVariables(event))
	}
	if o["over"] == nil {
		p.addFeature(entity, f, def.key)
	}
	for _, n := range p.list(o["over"], "over", MaxWindows) {
		windowed := proto.CloneOf(f)
		if windowed.WindowMicros = p.duration(n, "over", MinWindow, MaxWindow); n != o["over"] {
			windowed.Name += "_" + notInName.ReplaceAllString(n.Value, "_")
		}
		p.checkAhead(windowed, o["ahead"])
		p.addFeature(entity, windowed, n)
	}
	switch {
	case PairsList(f):
		return nil
	case f.Since != "" && f.Since != f.Event:
		return []*appv1.EventSpec{event, Find(p.spec.Events, f.Since)}
	}
	return []*appv1.EventSpec{event}
}

// input reads EVENT, EVENT.FIELD, EVENT.VALUE, LABEL or LABEL.amount.
func (p *parser) input(f *appv1.Feature, n *yaml.Node, s signature) *appv1.EventSpec {
	what := AggregateName(s.aggregate)
	name, field, hasField := strings.Cut(p.text(n, what), ".")
	isEvent, isLabel := Index(p.declaredEvents(), name) >= 0, Index(p.spec.Labels, name) >= 0
	switch {
	case isLabel && !isEvent && field == amountMember:
		return p.amountInput(f, n, Find(p.spec.Labels, name))
	case s.ofLabel && len(p.spec.Labels) == 0:
		p.fail(n, "%s needs a label; declare one under labels, or use avg for the share of a bool field", what)
		return nil
	case s.ofLabel || isLabel && !isEvent && s.ofEvents:
		label := lookup(&p.reader, n, "label", n.Value, p.spec.Labels)
		f.Event, f.Label = label.GetEvent(), label.GetName()
		return Find(p.spec.Events, f.Event)
	case isLabel && !isEvent && f.Aggregate == appv1.Aggregate_AGGREGATE_SUM && HasAmount(Find(p.spec.Labels, name)):
		p.fail(n, "%s is a label; to sum its amounts, write %[1]s.%s", name, amountMember)
		return nil
	case isLabel && !isEvent:
		p.fail(n, "%s is a label, but %s needs a field; use rate or count", name, what)
		return nil
	}
	for _, event := range p.declaredEvents() {
		if !hasField && !isEvent && Index(event.Fields, name) >= 0 {
			p.fail(n, "%s is a field, not an event; did you mean %q?", name, event.Name+"."+name)
			return nil
		}
	}
	event := lookup(&p.reader, n, "event", name, p.declaredEvents())
	if event == nil {
		return nil
	} else if !hasField && !s.ofEvents {
		p.fail(n, "%s needs a field; write %s.FIELD", what, name)
		return nil
	}
	f.Event = name
	if hasField {
		valid := p.inputField(f, n, field, event, s)
		if !valid {
			return nil
		}
	}
	setResultType(f, s)
	return event
}

func setResultType(f *appv1.Feature, s signature) {
	f.Type = cmp.Or(s.result, InputType(f))
	if f.Aggregate == appv1.Aggregate_AGGREGATE_SUM && f.Type == typeBool {
		f.Type = typeInt
	}
}

func (p *parser) parameters(f *appv1.Feature, o map[string]*yaml.Node, s signature, at *yaml.Node) {
	switch quantile := f.Aggregate == appv1.Aggregate_AGGREGATE_QUANTILE; {
	case quantile && o["q"] == nil:
		p.fail(at, "quantile needs q; add for example q: 0.95")
	case !quantile && o["q"] != nil:
		p.fail(o["q"], "q applies only to quantile; remove it")
	case s.maxN == 0 && o["n"] != nil:
		p.fail(o["n"], "n applies only to top, last and together; remove it")
	default:
		f.Q, f.N = p.number(o["q"], "q", 0, 1, false), uint32(p.number(o["n"], "n", 1, s.maxN, true))
	}
}

func (p *parser) addFeature(entity *appv1.EntitySpec, f *appv1.Feature, at *yaml.Node) {
	if len(p.problems) == maxProblems {
		return
	}
	p.unique(at, f.Name, Names(entity.Features))
	entity.Features = append(entity.Features, f)
	if f.Decided && !f.Score {
		p.untyped = append(p.untyped, untypedFeature{f, entity, at})
		return
	}
	p.checkFeatureLimits(entity, f, at)
}

// checkFeatureLimits counts a feature of an entity.
func (p *parser) checkFeatureLimits(entity *appv1.EntitySpec, f *appv1.Feature, at *yaml.Node) {
	windows, bytes := map[int64]bool{0: true}, 0
	for _, f := range SampledFeatures(entity) {
		windows[f.WindowMicros], bytes = true, bytes+aggregate.MaxBytes(f)
	}
	columns := len(RolesOf(entity))
	p.features += columns
	if f.N > shortList {
		p.textFeatures += columns * int((f.N+shortList-1)/shortList)
	} else if KeepsText(f) || f.Whole && ReturnsList(f) {
		p.textFeatures += columns
	}
	switch {
	case len(entity.Features) > MaxFeatures:
		p.fail(at, "an entity may have at most %d features, counting each window; remove some", MaxFeatures)
	case len(windows)-1 > MaxWindows:
		p.fail(at, "an entity may have at most %d different windows; reuse some", MaxWindows)
	case bytes > MaxStateBytes:
		p.fail(at, "the state of a very busy %s could exceed %d MiB; remove some windows of top or quantile",
			entity.Name, MaxStateBytes>>20)
	case p.features > MaxAppFeatures:
		p.fail(at, "an app may have at most %d features, counting each window and role; remove some", MaxAppFeatures)
	case p.textFeatures > MaxTextFeatures && f.N > shortList:
		p.fail(at, "an app may have at most %d features that return text, and a list counts once for each %d of n; lower n",
			MaxTextFeatures, shortList)
	case p.textFeatures > MaxTextFeatures:
		p.fail(at, "an app may have at most %d features that return text; remove some", MaxTextFeatures)
	}
}

// Describe returns a feature's definition as a file would have it, without braces.
func Describe(f *appv1.Feature) string {
	text := AggregateName(f.Aggregate) + ": " + cmp.Or(f.Label, f.AmountOf, f.Event)
	if f.AmountOf != "" {
		text += "." + amountMember
	}
	if f.Field != nil {
		text += "." + f.Field.Name
	}
	if f.Member != "" {
		text += "." + f.Member
	}
	if f.Aggregate == appv1.Aggregate_AGGREGATE_QUANTILE {
		text += ", q: " + strconv.FormatFloat(f.Q, 'g', -1, 64)
	}
	if f.By != "" {
		text += ", by: " + f.By
	}
	if f.N > 0 {
		text += ", n: " + strconv.Itoa(int(f.N))
	}
	if f.Damped {
		text += ", damped: true"
	}
	if f.WindowMicros > 0 {
		text += ", over: " + FormatMicros(f.WindowMicros)
	}
	text += describeBounds(f)
	if f.Role != "" {
		text += ", as: " + f.Role
	}
	if len(f.Outcomes) > 0 {
		text += ", outcome: [" + strings.Join(f.Outcomes, ", ") + "]"
	}
	if f.Rule != "" {
		text += ", rule: " + f.Rule
	}
	if f.Unless != "" {
		text += ", unless: " + f.Unless
	}
	if f.Where != "" {
		text += ", where: " + OneLine(f.Where)
	}
	return text
}

// FormatMicros returns a duration as a file would have it.
func FormatMicros(micros int64) string {
	return duration.Format(time.Duration(micros) * time.Microsecond)
}
