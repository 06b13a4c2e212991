package inbox

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/grainstest"
	inboxv1 "github.com/granary-dev/granary/proto/granary/inbox/v1"
)

var (
	hello     = &inboxv1.Message{Sender: "bob", Text: "hello"}
	readBob   = &inboxv1.MarkRead{Conversation: "bob"}
	muteBob   = &inboxv1.Mute{Conversation: "bob"}
	unmuteBob = &inboxv1.Unmute{Conversation: "bob"}
	flushBob  = &inboxv1.Flush{Conversation: "bob"}
)

func TestKind(t *testing.T) {
	grainstest.Check(t, grainstest.Suite{Kind: Kind.MustDefine(), Generate: grainstest.Mix(quietPeriod,
		hello, readBob, muteBob, unmuteBob, flushBob, &inboxv1.Message{Sender: "eve"}, &inboxv1.Message{},
	)})
}

func TestNotifications(t *testing.T) {
	for name, tc := range map[string]struct {
		events []proto.Message
		merged []uint64
		unread uint64
	}{
		"burst":  {[]proto.Message{hello, hello, flushBob, hello, hello}, []uint64{1, 3}, 4},
		"read":   {[]proto.Message{hello, hello, readBob}, []uint64{1}, 0},
		"mute":   {[]proto.Message{hello, hello, muteBob, hello}, []uint64{1}, 3},
		"unmute": {[]proto.Message{muteBob, readBob, hello, unmuteBob, hello}, []uint64{1}, 2},
	} {
		c := grainstest.NewCluster(t, Kind.MustDefine())
		for _, e := range tc.events {
			_, _ = c.Publish("inbox/ada", grainstest.Event{Message: e})
		}
		c.Advance(quietPeriod)
		var merged []uint64
		for _, n := range c.Stream(notificationsStream) {
			merged = append(merged, n.(*inboxv1.Notification).Messages)
		}
		counts, _ := c.Query("inbox/ada", &inboxv1.Unread{})
		if !slices.Equal(merged, tc.merged) || counts.(*inboxv1.UnreadCounts).Total != tc.unread {
			t.Errorf("%s: notified %v, unread %v", name, merged, counts)
		}
	}
}

func TestFullInboxLosesNoNotificationOrMute(t *testing.T) {
	const messages = 2*maxConversations + 200
	c := grainstest.NewCluster(t, Kind.MustDefine())
	for i := range messages {
		e := &inboxv1.Message{Sender: fmt.Sprintf("%-128d", i/2), Text: strings.Repeat("😀", 300)}
		_, _ = c.Publish("inbox/ada", grainstest.Event{Message: e})
	}
	size := proto.Size(c.State("inbox/ada"))
	for i := range maxMuted + 1 {
		_, err := c.Publish("inbox/ada", grainstest.Event{Message: &inboxv1.Mute{Conversation: fmt.Sprint(i)}})
		if (err != nil) != (i == maxMuted) {
			t.Fatalf("mute %d: %v", i, err)
		}
	}
	c.Advance(quietPeriod)
	s := c.State("inbox/ada").(*inboxv1.Inbox)
	if size >= 1<<20 || len(s.Conversations) != maxConversations || s.Notifications != messages {
		t.Errorf("%d bytes, %d conversations, %d notifications", size, len(s.Conversations), s.Notifications)
	}
}
