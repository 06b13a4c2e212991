package starter

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/spec"
)

const (
	// From repeatPercent of repeats on, lists may have a user's earlier products.
	repeatPercent = 10
	// Consecutive rows of one product within reloadGap count once: they are reloads, or the steps of one purchase.
	reloadGap = 30 * time.Minute
	// maxUserWeight, in rows, keeps a crawler or a shared guest id from deciding the result.
	maxUserWeight = 100
	// These bound the memory. Users are sampled by hash, and a user's first rows are examined.
	maxUsers, maxUserRows = 4096, 1000
)

// repeatCounter measures how often users return to a product.
type repeatCounter struct {
	// users has those whose hash starts with level zero bits.
	users map[uint64]*userHistory
	level int
}

type userHistory struct {
	// seen has the latest time of each product, in microseconds.
	seen   map[uint64]int64
	latest uint64
	// rows leaves out the first one, which cannot be a repeat.
	rows, repeats int
}

// add takes rows in time order.
func (c *repeatCounter) add(user, product uint64, micros int64) {
	if h := c.users[user]; h != nil {
		h.add(product, micros)
	} else if user <= math.MaxUint64>>c.level {
		c.users[user] = &userHistory{seen: map[uint64]int64{product: micros}, latest: product}
	}
	if len(c.users) > maxUsers {
		c.level++
		maps.DeleteFunc(c.users, func(hash uint64, _ *userHistory) bool { return hash > math.MaxUint64>>c.level })
	}
}

func (h *userHistory) add(product uint64, micros int64) {
	if h.rows == maxUserRows {
		return
	}
	before, known := h.seen[product]
	isReload := product == h.latest && micros-before < reloadGap.Microseconds()
	h.seen[product], h.latest = micros, product
	if !known {
		h.rows++
	} else if !isReload && micros != before { // one order may have several lines of a product
		h.rows++
		h.repeats++
	}
}

// percent sums integers, so that the order of the map does not matter.
func (c *repeatCounter) percent() int {
	sum, weights := 0, 0
	for _, h := range c.users {
		weight := min(h.rows, maxUserWeight)
		sum += 100 * weight * h.repeats / max(1, h.rows)
		weights += weight
	}
	return sum / max(1, weights)
}

// chooseExclusion decides whether lists leave out a user's earlier products.
func (r *Recommender) chooseExclusion(ctx context.Context, events *dataset.Set[dataset.AppEvent]) error {
	schema, err := r.schema(r.Source(), r.Event)
	if err != nil {
		return err
	}
	event, counter := schema.Event(), repeatCounter{users: map[uint64]*userHistory{}}
	userField, productField := spec.Index(event.Fields, "user"), spec.Index(event.Fields, "product")
	for e, err := range events.All() {
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return err
		}
		row := event.Read(e.JSON)
		user, _ := row[userField].(string)
		product, _ := row[productField].(string)
		if user != "" && product != "" {
			counter.add(xxhash.Sum64String(user), xxhash.Sum64String(product), e.Time.UnixMicro())
		}
	}
	percent := counter.percent()
	r.page.Repeats = percent >= repeatPercent
	guess := "that lists should hide a user's earlier products: %d%% of later rows repeat one (or remove exclude)"
	if r.page.Repeats {
		guess = "that lists may have a user's earlier products: %d%% of later rows repeat one (or exclude user.seen)"
	}
	r.Guesses = append(r.Guesses, fmt.Sprintf(guess, percent))
	return nil
}
