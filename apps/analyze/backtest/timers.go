package backtest

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
)

// editedTimers returns the timers whose stored events are not those that the tested version would have fired.
func (q *Query) editedTimers() (names []string) {
	if q.Active == nil {
		return nil
	}
	for _, timer := range spec.Timers(q.App.Active.Spec) {
		was := spec.Find(q.Active.Spec.Events, timer.Name)
		if was.GetParent() != timer.Parent || !proto.Equal(was.GetTimer(), timer.Timer) {
			names = append(names, timer.Name)
		}
	}
	return names
}
