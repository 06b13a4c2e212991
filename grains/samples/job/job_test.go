package job

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/samples/inbox"
	inboxv1 "github.com/granary-dev/granary/proto/granary/inbox/v1"
	jobv1 "github.com/granary-dev/granary/proto/granary/job/v1"
)

var (
	begin    = &jobv1.Start{Owner: "ada", Parts: 2, TimeoutSeconds: 60}
	one, two = &jobv1.Report{Part: 1}, &jobv1.Report{Part: 2}
	failed   = &jobv1.Report{Part: 2, Error: "out of memory"}
	unknown  = &jobv1.Report{Part: 9, Error: "no such part"}
)

func TestKind(t *testing.T) {
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: grainstest.Mix(20*time.Second,
		begin, one, two, failed, unknown, &jobv1.Start{}, &jobv1.Report{}, &jobv1.Expire{},
	)})
}

// Events are imported history, 20 seconds apart.
func TestOwnerIsNotifiedOnce(t *testing.T) {
	for _, tc := range []struct {
		events []proto.Message
		want   string
	}{
		{[]proto.Message{begin, &jobv1.Expire{}, two, one, one, begin}, "completed"},
		{[]proto.Message{unknown, two, failed, one, begin}, "completed"},
		{[]proto.Message{unknown, failed, begin, one, two}, "part 2 failed: out of memory"},
		{[]proto.Message{unknown, begin, one, one}, "missed its deadline"},
		{[]proto.Message{begin, one, one, one, two}, "missed its deadline"},
	} {
		c := grainstest.NewCluster(t, Kind.MustDefine(), inbox.Kind.MustDefine())
		for i, e := range tc.events {
			_, _ = c.Publish("job/1", grainstest.Event{Message: e, At: time.Unix(int64(1+20*i), 0)})
		}
		c.Advance(time.Hour)
		got := c.Stream("inbox.notifications")
		if len(got) != 1 || got[0].(*inboxv1.Notification).Preview != tc.want || len(c.Stream(finishedStream)) != 1 {
			t.Errorf("%v: notified %v, want %q", tc.events, got, tc.want)
		}
	}
}

func TestReportFromTheFutureDoesNotExpireTheJob(t *testing.T) {
	c := grainstest.NewCluster(t, Kind.MustDefine(), inbox.Kind.MustDefine())
	settings := &jobv1.Start{Owner: "ada", Parts: 2, TimeoutSeconds: 60}
	if _, err := c.Publish("job/1", grainstest.Event{Message: settings}); err != nil {
		t.Fatal(err)
	}
	wrongYear := grainstest.Event{Message: &jobv1.Report{Part: 1}, Now: c.Now(), At: c.Now().AddDate(1, 0, 0)}
	if _, err := c.Publish("job/1", wrongYear); err == nil || len(c.Stream(finishedStream)) > 0 {
		t.Errorf("rejection %v, finished %v", err, c.Stream(finishedStream))
	}
}
