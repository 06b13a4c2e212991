package grains

import (
	"fmt"

	"google.golang.org/protobuf/proto"
)

// Delete deletes the grain if this turn succeeds: its state, history, dead letters and reminders, including those that
// this turn sets, and the stream messages of earlier turns. This turn's reply, sends and stream messages still go out.
// A later event for the same key starts a new grain at seq 1. A turn cannot both delete its grain and defer its reply.
func (t *Turn) Delete() { t.deleted = true }

// PublishKey is [Turn.Publish] with a key of at most [MaxMessageKeyBytes]. A stream that retains the latest message per
// key keeps one message for each publishing grain and key; Publish uses the empty key.
func (t *Turn) PublishKey(stream, key string, msg proto.Message) {
	if len(key) > MaxMessageKeyBytes {
		panic(fmt.Sprintf("PublishKey: the key has %d bytes; the limit is %d", len(key), MaxMessageKeyBytes))
	}
	t.Publish(stream, msg)
	t.effects[len(t.effects)-1].Token = key
}

// PublishTombstone is [Turn.PublishKey] for a message which says that the key no longer exists. A stream that retains
// the latest message per key eventually drops the tombstone too.
func (t *Turn) PublishTombstone(stream, key string, msg proto.Message) {
	t.PublishKey(stream, key, msg)
	t.effects[len(t.effects)-1].Timer = TombstoneMark
}

// MaxMessageKeyBytes is the longest key of a stream message.
const MaxMessageKeyBytes = 4096

// TombstoneMark is the [Effect.Timer] of a message from [Turn.PublishTombstone].
const TombstoneMark = 1
