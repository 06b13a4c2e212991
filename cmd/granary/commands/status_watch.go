package commands

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// statusEvery is how often `granary status --watch` asks.
const statusEvery = time.Second

// watchStatus tells how the cluster is whenever that changes. It ends when it is interrupted, or at once if no node answers
// at the beginning.
func (a *app) watchStatus(ctx context.Context, t *target) error {
	w := newTopWatch(t)
	w.brief = true
	defer w.close()
	var told, trouble string
	for begun := false; ; begun = true {
		f, moved, err := w.frame(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !begun, accessDenied(err):
			return err
		case err != nil:
			var problem *failure
			if errors.As(err, &problem) && problem.problem != trouble {
				trouble = problem.problem
				fmt.Fprintln(a.Err, plain(trouble))
			}
		default:
			trouble = ""
			for _, why := range moved {
				fmt.Fprintln(a.Err, plain(why+"; switched to "+f.by))
			}
			if s := f.status; s.GetSentence() != told {
				told = s.GetSentence()
				if err := a.tellStatus(f); err != nil {
					return err
				}
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(statusEvery):
		}
	}
}

func (a *app) tellStatus(f *topFrame) error {
	if a.format == formatJSON {
		return a.printJSONLine(statusOf(f.status))
	}
	paint := a.screen.out.green
	if !healthy(f.status) {
		paint = a.screen.out.red
	}
	_, err := fmt.Fprintln(a.Out, f.at.Format("15:04:05"), paint(plain(f.status.GetSentence())))
	return err
}
