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
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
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
		other.err = shardcall.ErrUnknownTask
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
