package dataset

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// AsRating takes the keys from two fields, and leaves an absent one empty. The event is a view unless it has a field
// named rating, with a value up to scale.
func (e AppEvent) AsRating(declared *plan.Event, user, product string, scale uint) (Rating, error) {
	row := declared.Read(e.JSON)
	text := func(field string) string {
		i := spec.Index(declared.Fields, field)
		if i < 0 || row[i] == nil {
			return ""
		}
		return fmt.Sprint(row[i])
	}
	r := Rating{Line: e.Line, Time: e.Time, User: text(user), Product: text(product), Action: Viewed, JSON: e.JSON}
	if text("rating") == "" {
		return r, nil
	}
	highest := float64(cmp.Or(scale, 5))
	rating, err := strconv.ParseFloat(text("rating"), 64)
	if err != nil || rating < 0 || rating > highest {
		return r, fmt.Errorf("line %d: the rating is not from 0 to %v; --scale sets the highest rating", e.Line, highest)
	}
	r.Action, r.HalfStars = Rated, uint32(rating*10/highest)
	return r, nil
}
