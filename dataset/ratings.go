package dataset

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/extsort"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Action is what a user did with a product.
type Action int

// The actions of a Rating.
const (
	Rated Action = iota
	Viewed
	Purchased
)

// String returns the action's name. Import identities contain it, so it must not change.
func (a Action) String() string { return [...]string{"rating", "view", "purchase"}[a] }

// actionWords has the spellings of each action, as tabular.Normalize returns them.
var actionWords = [...][]string{
	Rated: {"rating", "rate", "rated", "review", "reviewed"},
	Viewed: {"view", "views", "viewed", "click", "clicks", "clicked", "visit", "visited", "pv", "pageview", "detail",
		"detailpageview", "viewitem", "itemview", "itemviewed", "productview", "productviewed", "productclicked"},
	Purchased: {"purchase", "purchases", "purchased", "buy", "bought", "order", "orders", "ordered", "transaction",
		"sale", "ordercompleted", "purchasecomplete", "productpurchased", "itempurchased"},
}

// Rating is a user's rating, view or purchase of a product.
type Rating struct {
	Line          int
	Time          time.Time
	User, Product string
	Action        Action
	// HalfStars is 0 for a view or purchase.
	HalfStars uint32
	// JSON is the app's event, in a result of [AppEvent.AsRating].
	JSON string
}

// Event returns the Rated, Viewed or Purchased event, without an event id.
func (r Rating) Event() *granaryv1.Event {
	var m message = &userv1.Rated{Product: r.Product, HalfStars: r.HalfStars}
	switch r.Action {
	case Viewed:
		m = &userv1.Viewed{Product: r.Product}
	case Purchased:
		m = &userv1.Purchased{Product: r.Product}
	}
	return newEvent("user/"+r.User, r.Time, m)
}

// RatingFields returns the fields of a file with or without ratings. Beside ratings, a column such as "type" is likely
// to mean something else than the event.
func RatingFields(rated bool) []tabular.Field {
	eventAliases := []string{"eventtype"}
	if !rated {
		eventAliases = append(eventAliases, "eventname", "action", "actiontype", "behavior", "behaviour", "behaviortype",
			"interaction", "interactiontype", "type")
	}
	return []tabular.Field{
		{Name: "user", Key: true, Aliases: []string{"userid", "customer", "customerid", "reviewerid"}},
		{Name: "product", Aliases: []string{"productid", "item", "itemid", "movie", "movieid", "bookid", "sku", "asin"}},
		{Name: "rating", Aliases: []string{"stars", "starrating", "score"}, Optional: !rated},
		{Name: "time", Aliases: append([]string{"ratedat"}, timeAliases...), Time: true},
		{Name: "event", Aliases: eventAliases, Optional: true},
	}
}

// ReadRatings reads ratings, views and purchases, ordered by time and line.
func ReadRatings(ctx context.Context, in io.ReaderAt, o Options) (*Set[Rating], error) {
	t, err := tabular.Open(ctx, in, RatingFields(true), o.Options)
	if err != nil {
		t, err = tabular.Open(ctx, in, RatingFields(false), o.Options)
	}
	if err != nil {
		return nil, err
	}
	rating, event := t.Columns[2], t.Columns[4]
	if !rating.Present() && !event.Present() {
		return nil, fmt.Errorf("no column for rating or event; found: %s; pass --map rating=COLUMN, --map event=COLUMN, "+
			"--set event=view or --set event=purchase", tabular.List(t.Header))
	}
	eventGiven := t.Given("event")
	return read(ctx, t, o, format[Rating]{
		idName: "user, product and time",
		parse: func(r *tabular.Row, p *parsed) bool {
			user, product := r.ID(t.Columns[0], maxKeyBytes), r.ID(t.Columns[1], maxIDBytes)
			action, stars := Rated, int64(0)
			// A row with a rating is a rating, unless the user has named the event.
			if !rating.Present() || !r.Missing(event) && (eventGiven || r.Missing(rating)) {
				action = parseAction(r, event)
			}
			switch {
			case action != Rated:
			case rating.Present():
				stars = halfStars(r, rating, float64(cmp.Or(o.Scale, 5)))
			default:
				r.Fail(event, "needs a rating; pass --map rating=COLUMN")
			}
			p.body = p.body.Text(user).Text(product).Int(int64(action)).Int(stars)
			p.time = eventTime(r, t.Columns[3])
			p.id = p.id.Text(user).Text(product).Int(p.time.UnixMicro()).Int(int64(action))
			return true
		},
		decode: func(at position, r extsort.Record) Rating {
			return Rating{at.line, at.time, r.NextText(), r.NextText(), Action(r.NextInt()), uint32(r.NextInt()), ""}
		},
		preview: func(r Rating) []Value {
			values := []Value{{"time", r.Time}, {"user", r.User}, {"product", r.Product}}
			if event.Present() {
				values = append(values, Value{"event", r.Action.String()})
			}
			if rating.Present() {
				values = append(values, Value{"rating", float64(r.HalfStars) / 2})
			}
			return values
		},
	})
}

func parseAction(r *tabular.Row, c *tabular.Column) Action {
	word := tabular.Normalize(r.Text(c))
	for action, words := range actionWords {
		if slices.Contains(words, word) {
			return Action(action)
		}
	}
	r.Fail(c, "is not a view, purchase or rating; leave out other events with --where")
	return Rated
}

func halfStars(r *tabular.Row, c *tabular.Column, scale float64) int64 {
	rating, _ := strconv.ParseFloat(r.Number(c), 64) // an overflow is out of range below
	half := rating * 10 / scale
	if half < 1 || half > 10 || math.Abs(half-math.Round(half)) > 1e-6 {
		r.Fail(c, "is not a rating from %v to %v in steps of %[1]v; --scale sets the highest rating", scale/10, scale)
	}
	return int64(math.Round(half))
}
