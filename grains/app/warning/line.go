package warning

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// OfLines describes the gaps that a version or a draft adds.
func OfLines(v *pb.Version) (warnings []string) {
	for _, event := range v.Spec.Events {
		made := spec.ReadFields(event)
		missing := slices.DeleteFunc(slices.Clone(made), func(f *appv1.Field) bool {
			return !plan.AddsFieldGap(v, event.Name, f)
		})
		if len(missing) == 0 {
			continue
		}
		text := fmt.Sprintf("the %s events that are already stored get no %s events from %s", event.Parent, event.Name,
			event.Each)
		if len(missing) < len(made) {
			text = fmt.Sprintf("the %s events that are already stored do not get the new or changed %s", event.Name,
				strings.Join(spec.Names(missing), ", "))
		}
		var features []string
		for _, entity := range v.Spec.Entities {
			for _, f := range entity.Features {
				if (f.Event == event.Name || f.Since == event.Name) && plan.AddsFeatureGap(v, entity, f) {
					features = append(features, entity.Name+"."+f.Name)
				}
			}
		}
		if len(features) > 0 {
			text += ", so these features are incomplete while their windows reach them: " + strings.Join(features, ", ")
		}
		warnings = append(warnings, text)
	}
	return warnings
}
