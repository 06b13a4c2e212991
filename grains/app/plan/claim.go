package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An event claims an alias with a [pb.Label] for the alias's case, so that claims are routed, backfilled and retracted
// as labels are. The alias scheme of a type of event is a hash of all its alias definitions. A claim forwards only the
// labels of its scheme, so two versions of an app can disagree on an alias.

// ClaimSource is an alias as a type of event claims it.
type ClaimSource struct {
	*appv1.AliasSpec
	Scheme *pb.LabelVersion

	id, alias int              // indexes of fields
	where     *rule.Expression // nil for true
}

// AliasScheme returns that of a type of event, or 0 if it has no aliases.
func AliasScheme(s *appv1.Spec, of string) uint32 {
	var definitions []string
	for _, event := range s.Events {
		for _, a := range event.Aliases {
			if a.Of != of {
				continue
			}
			fields := append(spec.FieldsIn(a.Where, event), spec.Find(event.Fields, a.Id), spec.Find(event.Fields, a.Field))
			fields = spec.WithInputs(event, fields...)
			definitions = append(definitions, fmt.Sprintf("%s %s %s %s %q%s%s", of, event.Name, a.Id, a.Field, a.Where,
				describeFields(fields), describePaths(fields)))
		}
	}
	if definitions == nil {
		return 0
	}
	slices.Sort(definitions)
	return max(1, uint32(xxhash.Sum64String(strings.Join(definitions, "\n"))))
}

// AliasSchemes returns those of all types of events.
func AliasSchemes(s *appv1.Spec) (ids []uint32) {
	for _, of := range spec.AliasedEvents(s) {
		ids = append(ids, AliasScheme(s, of))
	}
	return ids
}

// SchemeIn returns an alias scheme of a version, or nil. The version may be nil.
func SchemeIn(v *pb.Version, id uint32) *pb.LabelVersion {
	for _, scheme := range v.GetAliasSchemes() {
		if scheme.Id == id {
			return scheme
		}
	}
	return nil
}

func hasNewScheme(app *pb.App, s *appv1.Spec) bool {
	return slices.ContainsFunc(AliasSchemes(s), func(id uint32) bool {
		return SchemeIn(app.Active, id) == nil && SchemeIn(app.Pending, id) == nil
	})
}

// resolveSchemes gives the schemes that the active version lacks to the backfill since.
func (r *Resolution) resolveSchemes(app *pb.App, since int64) {
	s := r.Version.Spec
	for _, id := range AliasSchemes(s) {
		scheme := &pb.LabelVersion{Id: id, Since: cmp.Or(SchemeIn(app.Active, id).GetSince(), since)}
		r.Version.AliasSchemes = append(r.Version.AliasSchemes, scheme)
	}
	for _, event := range s.Events {
		for _, a := range event.Aliases {
			if SchemeIn(app.Active, AliasScheme(s, a.Of)) == nil && MayHaveEvents(app, event.Name) {
				r.Since = since
				r.Backfilled = append(r.Backfilled, event.Name+"."+a.Field)
			}
		}
	}
}

func (v *Version) compileClaims(e *Event) *rule.Fault {
	e.AliasScheme = AliasScheme(v.Spec, e.Name)
	for _, a := range e.GetAliases() {
		where, fault := e.compileOptional(a.Where)
		if fault != nil {
			return fault
		}
		e.Claims = append(e.Claims, &ClaimSource{AliasSpec: a, Scheme: SchemeIn(v.Version, AliasScheme(v.Spec, a.Of)),
			id: e.fields[a.Id], alias: e.fields[a.Field], where: where})
	}
	return nil
}

// Read returns the alias that an event claims, and the id for which it stands. Both are empty if it claims none.
func (s *ClaimSource) Read(row Row) (alias, id string) {
	if row[s.alias] == nil || row[s.id] == nil || s.where != nil && s.where.Evaluate(row) != true {
		return "", ""
	}
	alias, id = KeyText(row[s.alias]), KeyText(row[s.id])
	if alias == "" || id == "" || alias == id || !ValidID(alias) || !ValidID(id) {
		return "", ""
	}
	return alias, id
}

// claims returns those of one version's reading of the event.
func (s *Stored) claims(r reading) (claims []*pb.Labelling) {
	for _, source := range r.event.Claims {
		alias, id := source.Read(r.row)
		if alias != "" && source.Scheme.Since > r.after {
			claim := &pb.Label{Id: source.Scheme.Id, AliasOf: id, Time: r.event.Time(r.row, s.fallback), Arrived: s.arrived}
			claims = append(claims, &pb.Labelling{Key: CaseKey(r.event.app, source.Of, alias), Label: claim})
		}
	}
	return claims
}

// idFields returns the indexes of the fields by which labels and claims name other events.
func (e *Event) idFields() (fields []int) {
	for _, s := range e.Gives {
		fields = append(fields, s.field)
	}
	for _, s := range e.Claims {
		fields = append(fields, s.id, s.alias)
	}
	return fields
}

// ReachesCases reports whether the event gives labels or claims aliases.
func (e *Event) ReachesCases() bool { return len(e.Gives)+len(e.Claims) > 0 }

// IsClaim reports whether a label is the claim of an alias.
func IsClaim(l *pb.Label) bool { return l.AliasOf != "" }

// ClaimedCase returns the key of the case for which a claim makes another case an alias.
func ClaimedCase(alias string, claim *pb.Label) string {
	parts := strings.SplitN(alias, "/", 3)
	return CaseKey(parts[0], parts[1], claim.AliasOf)
}

// SubjectOf returns the key of the case that a label names, or of the case that gets an alias from a claim.
func SubjectOf(l *pb.Labelling) string {
	if IsClaim(l.Label) {
		return ClaimedCase(l.Key, l.Label)
	}
	return l.Key
}

// CaseID returns the id in a [CaseKey].
func CaseID(key string) string { return strings.SplitN(key, "/", 3)[2] }

// KnownAt returns the journal time from which a label in a training set could reach its event.
func KnownAt(l *pb.Label) int64 { return max(l.Arrived, l.Claimed) }
