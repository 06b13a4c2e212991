// Package inbox defines the kind "inbox", which turns chat messages into notifications. It shows how to merge bursts
// with a reminder.
package inbox

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	inboxv1 "github.com/granary-dev/granary/proto/granary/inbox/v1"
)

const (
	notificationsStream = "inbox.notifications"

	// quietPeriod is the least journal time between two notifications of an unread conversation.
	quietPeriod = 2 * time.Second

	maxConversations = 1000
	maxMuted         = maxConversations / 2 // so that one can always be evicted
	maxNameBytes     = 128
	previewRunes     = 100
)

// Kind is keyed by recipient.
var Kind = grains.Kind[*inboxv1.Inbox]{
	Name:    "inbox",
	Version: 1,
	Doc:     "a recipient of chat messages: notifications, unread counts and muting",
	Handlers: grains.Handlers[*inboxv1.Inbox]{
		grains.On(message), grains.On(flush).AdminOnly(), grains.On(markRead), grains.On(mute), grains.On(unmute),
		grains.Query(unread),
	},
	Streams:        []string{notificationsStream},
	ValidatesFirst: true,
}

func message(t *grains.Turn, s *inboxv1.Inbox, e *inboxv1.Message) error {
	name := cmp.Or(e.Conversation, e.Sender)
	if err := cmp.Or(checkName("sender", e.Sender), checkName("conversation", name)); err != nil {
		return err
	}
	c := findOrAdd(t, s, name)
	c.Unread++
	if c.Muted {
		return nil
	}
	c.Pending = &inboxv1.Notification{
		Messages: c.Pending.GetMessages() + 1, Sender: e.Sender, Preview: fmt.Sprintf("%.*s", previewRunes, e.Text),
	}
	if t.Now().UnixMicro() >= c.QuietUntilMicros {
		notify(t, s, c)
	} else if c.Pending.Messages == 1 {
		t.At(time.UnixMicro(c.QuietUntilMicros), &inboxv1.Flush{Conversation: name})
	}
	return nil
}

// flush checks the time itself, so an outdated reminder needs no canceling.
func flush(t *grains.Turn, s *inboxv1.Inbox, e *inboxv1.Flush) error {
	if c := find(s, e.Conversation); c != nil && t.Now().UnixMicro() >= c.QuietUntilMicros {
		notify(t, s, c)
	}
	return nil
}

// notify publishes and clears the pending notification in one turn, so a crash cannot lose or repeat it.
func notify(t *grains.Turn, s *inboxv1.Inbox, c *inboxv1.Conversation) {
	if n := c.Pending; n != nil {
		s.Notifications++
		n.Number, n.Conversation, n.Unread = s.Notifications, c.Name, c.Unread
		t.Publish(notificationsStream, n)
		c.Pending, c.QuietUntilMicros = nil, t.Now().Add(quietPeriod).UnixMicro()
	}
}

func markRead(_ *grains.Turn, s *inboxv1.Inbox, e *inboxv1.MarkRead) error {
	return update(s, e.Conversation, func(c *inboxv1.Conversation) { c.Unread = 0 })
}

func unmute(_ *grains.Turn, s *inboxv1.Inbox, e *inboxv1.Unmute) error {
	return update(s, e.Conversation, func(c *inboxv1.Conversation) { c.Muted = false })
}

func mute(t *grains.Turn, s *inboxv1.Inbox, e *inboxv1.Mute) error {
	if err := checkName("conversation", e.Conversation); err != nil {
		return err
	}
	if !find(s, e.Conversation).GetMuted() && len(muted(s)) >= maxMuted {
		return grains.Rejectf("%d conversations are already muted: unmute one first", maxMuted)
	}
	c := findOrAdd(t, s, e.Conversation)
	c.Muted, c.Pending = true, nil
	return nil
}

func unread(_ *grains.View, s *inboxv1.Inbox, _ *inboxv1.Unread) (*inboxv1.UnreadCounts, error) {
	counts := &inboxv1.UnreadCounts{Conversations: map[string]uint64{}, Muted: muted(s)}
	for _, c := range s.Conversations {
		counts.Total += c.Unread
		counts.Conversations[c.Name] = c.Unread
	}
	return counts, nil
}

func muted(s *inboxv1.Inbox) (names []string) {
	for _, c := range s.Conversations {
		if c.Muted {
			names = append(names, c.Name)
		}
	}
	return names
}

// update changes a conversation, and forgets it once it is neither unread nor muted.
func update(s *inboxv1.Inbox, name string, change func(*inboxv1.Conversation)) error {
	c := find(s, name)
	if c == nil {
		return checkName("conversation", name)
	}
	if change(c); c.Unread == 0 && !c.Muted {
		remove(s, c)
	}
	return nil
}

func find(s *inboxv1.Inbox, name string) *inboxv1.Conversation {
	for _, c := range s.Conversations {
		if c.Name == name {
			return c
		}
	}
	return nil
}

func findOrAdd(t *grains.Turn, s *inboxv1.Inbox, name string) *inboxv1.Conversation {
	if c := find(s, name); c != nil {
		return c
	}
	if len(s.Conversations) == maxConversations {
		evict(t, s)
	}
	c := &inboxv1.Conversation{Name: name}
	s.Conversations = append(s.Conversations, c)
	return c
}

// evict gives up the unread count of the least recently notified conversation, but never a notification or a mute.
func evict(t *grains.Turn, s *inboxv1.Inbox) {
	var oldest *inboxv1.Conversation
	for _, c := range s.Conversations {
		if !c.Muted && (oldest == nil || c.QuietUntilMicros < oldest.QuietUntilMicros) {
			oldest = c
		}
	}
	notify(t, s, oldest)
	remove(s, oldest)
}

func remove(s *inboxv1.Inbox, c *inboxv1.Conversation) {
	i := slices.Index(s.Conversations, c)
	s.Conversations = slices.Delete(s.Conversations, i, i+1)
}

func checkName(field, name string) error {
	if name == "" || len(name) > maxNameBytes {
		return grains.Rejectf("%s must have 1 to %d bytes, not %d", field, maxNameBytes, len(name))
	}
	return nil
}
