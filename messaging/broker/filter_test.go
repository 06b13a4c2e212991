package broker

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func TestFilterFailuresEnterTheWindow(t *testing.T) {
	catalog, err := grains.NewCatalog(queue.Kinds()...)
	if err != nil {
		t.Fatal(err)
	}
	b := New(catalog, &refusingShards{}, shardcall.SystemClock{})
	r, err := b.readerOf(&brokerv1.Config{Settings: &pb.Subscription{Stream: "app.decisions", Filter: "data.n > 1"}})
	if err != nil {
		t.Fatal(err)
	}
	if !r.matches(delivery{Message: &pb.Message{}}) {
		t.Error("a message on which the filter fails is skipped, so it cannot become a dead letter")
	}
	if r.source.decisions != nil {
		t.Error("a broker without apps, as retention has, would look up the types of decided events")
	}
}

func TestDeadLetterNamesAreValid(t *testing.T) {
	for _, reader := range []string{"a", strings.Repeat("a", 128)} {
		first := DeadLetterName(reader, "")
		second := DeadLetterName(reader, first)
		if first == second || !validName.MatchString(first) || !validName.MatchString(second) {
			t.Errorf("%s has the topics %s and %s", reader, first, second)
		}
	}
}
