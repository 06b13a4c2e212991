package ratings

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/loadtest/internal/keys"
)

// maxRatings bounds the memory of a workload, which holds all its ratings.
const maxRatings = 50_000_000

// Open returns the ratings of a file in time order. It takes any format that `granary import` reads, and a bad row
// is an error that names its line.
func Open(path string) ([]Rating, error) {
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return Read(path, in)
}

// Read is like [Open]. The name is for error messages.
func Read(name string, in io.Reader) ([]Rating, error) {
	set, err := dataset.FromStream(name, in, dataset.ReadRatings)
	if err != nil {
		return nil, err
	}
	return FromSet(set)
}

// FromSet consumes a file that the command line has read.
func FromSet(set *dataset.Set[dataset.Rating]) ([]Rating, error) {
	defer set.Close()
	if set.Len > maxRatings {
		return nil, fmt.Errorf("more than %d ratings; use granary import ratings", maxRatings)
	}
	all := make([]Rating, 0, set.Len)
	for r, err := range set.All() {
		if err != nil {
			return nil, err
		}
		if r.Action != dataset.Rated {
			return nil, fmt.Errorf("line %d is a %s, and a load run sends only ratings; use granary import ratings",
				r.Line, r.Action)
		}
		all = append(all, Rating{
			ID: uint64(len(all)), Time: r.Time.Truncate(time.Second), User: keys.Number(r.User),
			Product: keys.Number(r.Product), HalfStars: uint8(r.HalfStars),
		})
	}
	return all, nil
}
