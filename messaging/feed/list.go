package feed

import (
	"context"
	"time"

	"github.com/granary-dev/granary/internal/retry"
)

// List is a changing set of workers of one type.
type List struct {
	Type
	// Workers returns the cluster's workers by name. One that returns nil runs again each second while it is listed.
	Workers func(context.Context) (map[string]func(context.Context) error, error)
}

func (l List) feeds(ctx context.Context) (map[string]feed, error) {
	all := map[string]feed{}
	workers, err := l.Workers(ctx)
	for name, work := range workers {
		all[name] = feed{typ: &l.Type, subject: name, run: func(ctx context.Context) error {
			for {
				if err := work(ctx); err != nil || !retry.Sleep(ctx, time.Second) {
					return err
				}
			}
		}}
	}
	return all, err
}
