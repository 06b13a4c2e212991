package dataset

import (
	"cmp"
	"context"
	"io"
	"math"
	"strconv"
	"time"

	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/dataset/tabular"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Rating is a user's rating of a product.
type Rating struct {
	Line          int
	Time          time.Time
	User, Product string
	HalfStars     uint32
}

// Event returns the Rated event, without an event id.
func (r Rating) Event() *granaryv1.Event {
	return newEvent("user/"+r.User, r.Time, &userv1.Rated{Product: r.Product, HalfStars: r.HalfStars})
}

var ratingFields = []tabular.Field{
	{Name: "user", Key: true, Aliases: []string{"userid", "customer", "customerid", "reviewerid"}},
	{Name: "product", Aliases: []string{"productid", "item", "itemid", "movie", "movieid", "bookid", "sku", "asin"}},
	{Name: "rating", Aliases: []string{"stars", "starrating", "score"}},
	{Name: "time", Aliases: append([]string{"ratedat"}, timeAliases...), Time: true},
}

// ReadRatings reads ratings, ordered by time and line.
func ReadRatings(ctx context.Context, in io.ReaderAt, o Options) (*Set[Rating], error) {
	t, err := tabular.Open(ctx, in, ratingFields, o.Options)
	if err != nil {
		return nil, err
	}
	return read(ctx, t, o, format[Rating]{
		idName: "user, product and time",
		parse: func(r *tabular.Row, p *parsed) bool {
			user, product := r.ID(t.Columns[0], maxKeyBytes), r.ID(t.Columns[1], maxIDBytes)
			p.body = p.body.Text(user).Text(product).Int(halfStars(r, t.Columns[2], float64(cmp.Or(o.Scale, 5))))
			p.time = eventTime(r, t.Columns[3])
			p.id = p.id.Text(user).Text(product).Int(p.time.UnixMicro())
			return true
		},
		decode: func(at position, r extsort.Record) Rating {
			return Rating{at.line, at.time, r.NextText(), r.NextText(), uint32(r.NextInt())}
		},
		preview: func(r Rating) []Value {
			return []Value{{"time", r.Time}, {"user", r.User}, {"product", r.Product}, {"rating", float64(r.HalfStars) / 2}}
		},
	})
}

func halfStars(r *tabular.Row, c *tabular.Column, scale float64) int64 {
	rating, _ := strconv.ParseFloat(r.Number(c), 64) // an overflow is out of range below
	half := rating * 10 / scale
	if half < 1 || half > 10 || math.Abs(half-math.Round(half)) > 1e-6 {
		r.Fail(c, "is not a rating from %v to %v in steps of %[1]v; --scale sets the highest rating", scale/10, scale)
	}
	return int64(math.Round(half))
}
