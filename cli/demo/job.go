package demo

import (
	"fmt"
	"math/rand/v2"
	"time"

	inboxv1 "github.com/granary-dev/granary/proto/granary/inbox/v1"
	jobv1 "github.com/granary-dev/granary/proto/granary/job/v1"
)

func init() {
	register(App{
		Kinds:   []string{"job"},
		Summary: "Inference jobs report 100 parts in any order, some twice. A few fail or miss their deadline.",
		Streams: []string{"job.finished"},
		Queries: []Query{{"inbox/team-0", &inboxv1.Unread{}}},
		New:     newJob,
	})
}

func newJob(r *rand.Rand) Generator {
	const parts, teams = 100, 50
	jobs := 0
	return func(now time.Time) []Event {
		grain := fmt.Sprintf("job/batch-%d-%d", now.Unix(), jobs) // a job's key is used once
		start := &jobv1.Start{Owner: fmt.Sprint("team-", jobs%teams), Parts: parts, TimeoutSeconds: 5}
		jobs++
		events := []Event{{Grain: grain, Payload: start}}
		for _, i := range r.Perm(parts) {
			report := &jobv1.Report{Part: uint32(i + 1)}
			switch n := r.IntN(800); {
			case n == 0 && jobs > 1: // the query shows the first job, so it ends at once
				continue
			case n == 1:
				report.Error = "out of GPU memory"
			case n < 80:
				events = append(events, Event{Grain: grain, Payload: report})
			}
			events = append(events, Event{Grain: grain, Payload: report})
		}
		return events
	}
}
