package app

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// publishes reports whether a label that the event gives belongs in the stream. Its case drops a repeat.
func (r *router) publishes(l *pb.Label) bool {
	e := r.event.Event
	if e.History || e.Verdict || l.Imported || l.Item != 0 || plan.IsClaim(l) {
		return false
	}
	// While a label is redefined, the event gives it in both versions.
	active := r.plan.Active.Label(l.Name)
	return active == nil || active.Id == l.Id
}

func publishLabel(t *grains.Turn, l *pb.Label) {
	key := strings.SplitN(t.Key(), "/", 3)
	t.Publish(LabelStream, &appv1.Labelled{App: key[0], Event: key[1], Id: key[2], Label: l.Name, Value: &l.Value,
		Time: timestamppb.New(time.UnixMicro(l.Time))})
}
