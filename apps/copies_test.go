package apps_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// otherLeader is a node that answers with err, for as long as it leads.
type otherLeader struct {
	shardcall.Tasks
	err   error
	moved atomic.Bool
}

func (*otherLeader) HandleTask(string, shardcall.Task) {}

func (o *otherLeader) OtherLeaders() map[uint64]string {
	if o.moved.Load() {
		return nil
	}
	return map[uint64]string{2: "node 2"}
}

func (o *otherLeader) RunTask(context.Context, uint64, string, []byte, func([]byte) error) error {
	return o.err
}

func TestChangeWaitsForEveryLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled+decides)
		other := &otherLeader{}
		r.Registry.ConfirmCopiesWith(other)
		expect := func(lacking string) {
			t.Helper()
			_, err := r.Lists.Change(t.Context(), &appv1.ChangeListsRequest{App: "a", Name: "card", Keys: []string{"ada"},
				Action: appv1.ListAction_LIST_ACTION_BLOCK})
			if (err != nil) != (lacking != "") || err != nil && !strings.Contains(err.Error(), lacking+" may still decide") {
				t.Errorf("got %v, want an error about %q", err, lacking)
			}
		}
		expect("")
		other.err = errors.New("no route")
		expect("node 2")
		time.AfterFunc(3*time.Second, func() { other.moved.Store(true) })
		expect("")
		r.Registry.LastCopy = func(grains.Ref) (proto.Message, actors.Revision) {
			return &pb.Lists{}, actors.Revision{Time: 1}
		}
		expect("this node")
	})
}

type keptApp struct {
	state *pb.App
	index uint64
	age   time.Duration
}

func (k keptApp) LastWithAge(grains.Ref) (proto.Message, actors.Revision, time.Duration) {
	return k.state, actors.Revision{Index: k.index}, k.age
}

func TestLoadTakesTheNodesCopyForASecond(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled+decides)
		state := proto.CloneOf(r.app().State)
		expect := func(what string, kept keptApp, after time.Duration, taken bool) {
			t.Helper()
			r.Registry.Kept = kept
			r.ahead.Add(int64(after))
			a, err := r.Registry.Load(t.Context(), "a")
			r.must(err)
			if (a.State == kept.state) != taken {
				t.Errorf("%s: want taken = %t", what, taken)
			}
		}
		const newer = 1 << 40
		expect("an earlier state", keptApp{state, 1, 0}, time.Minute, false)
		expect("a deleted app", keptApp{&pb.App{}, newer, 0}, time.Minute, false)
		expect("a recent copy", keptApp{state, newer, 900 * time.Millisecond}, time.Minute, true)
		expect("that copy after its second", keptApp{state, newer, time.Second}, 100*time.Millisecond, false)
	})
}
