package node

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// redactedText replaces erasedText, and has its length.
const redactedText = "redacted-text-00"

func redactText(data []byte) []byte {
	return bytes.ReplaceAll(data, []byte(erasedText), []byte(redactedText))
}

type redactRequest struct {
	Records []byte
	Read    uint64
}

var redactMethod = shardcall.NewWrite("test/Redact", shardcall.JSON,
	func(w actors.Writer, req *redactRequest) (*struct{}, error) {
		records, err := entry.ReadPlaced(req.Records)
		if err != nil {
			return nil, err
		}
		return &struct{}{}, w.Redact(actors.Redaction{Records: records, Read: req.Read,
			State: func(state []byte) ([]byte, error) { return redactText(state), nil }})
	})

// redact replaces erasedText in all notes.
func (c *retaining) redact() {
	c.t.Helper()
	caller := shardcall.Caller{Router: c.procs[0].Node().Router(), Clock: shardcall.SystemClock{}}
	run := &search.Search{Caller: caller, Grains: []string{"note/"}, Needles: [][]byte{[]byte(erasedText)}}
	c.must(run.Run(c.t.Context(), func(page *search.Page) error {
		byKey := map[string][]entry.Placed{}
		for whole := range page.Records() {
			r := whole[0]
			r.Payload, r.Reply, r.Reason = redactText(r.Payload), redactText(r.Reply), redactText(r.Reason)
			r.ID = redactText(r.ID)
			for i := range r.Effects {
				r.Effects[i].Payload = redactText(r.Effects[i].Payload)
			}
			if r.Type == entry.Snapshot {
				r.Snapshot.Digest = xxhash.Sum64(r.Payload)
			}
			byKey[string(r.Key)] = append(byKey[string(r.Key)], r)
		}
		for _, records := range byKey {
			req := &redactRequest{entry.AppendPlaced(nil, records), page.Read}
			if _, err := redactMethod.OnShard(c.t.Context(), caller, page.Shard, req); err != nil {
				return err
			}
		}
		return nil
	}))
}

// writeToRedact leaves erasedText in some notes, below and above the floor.
func (c *retaining) writeToRedact() (keys []string) {
	c.write("kept", keptText)
	for i := range 8 {
		keys = append(keys, fmt.Sprint("n", i))
		c.write(keys[i], "first", "remind "+erasedText, "reject "+erasedText, "fail "+erasedText)
		for n := range 40 * (i % 2) { // too large for a head
			c.write(keys[i], fmt.Sprint(n, strings.Repeat("-", 100)))
		}
	}
	c.compact()
	for _, key := range keys {
		c.write(key, "unsealed "+erasedText, "last")
	}
	return keys
}

func (c *retaining) expectRedacted(keys []string) {
	c.t.Helper()
	messages, _ := c.messages("", codes.OK)
	for _, key := range keys {
		for reader, text := range map[string]string{"state": c.state(key, 0, codes.OK), "history": c.history(key),
			"past state": c.state(key, 2, codes.OK), "stream": messages} {
			if strings.Contains(text, erasedText) || !strings.Contains(text, "remind "+redactedText) {
				c.t.Errorf("%s of %s: %.200q", reader, key, text)
			}
		}
	}
}

func (c *retaining) verifyAndRestart() {
	c.t.Helper()
	c.stopAndVerify()
	c.start([]int{0, 1, 2}[:len(c.dirs)]...)
	c.dial()
}

func (c *retaining) expectNoOriginals() {
	c.t.Helper()
	c.stopAndVerify()
	for _, dir := range c.dirs {
		c.ExpectErased(dir, ".sst")
		c.ExpectErased(cmp.Or(c.urls[0], filepath.Join(dir, "segments")), ".seg")
	}
}

func TestRedactionLeavesNoBytes(t *testing.T) {
	t.Parallel()
	for name, nodes := range map[string]int{"standalone": 1, "splits": 3} {
		simtime.Run(t, name, func(t *testing.T) {
			c := newRetaining(t, nodes, false, false)
			keys := c.writeToRedact()
			if nodes > 1 { // each half redacts its copy
				c.split(0, 1)
			}
			c.redact()
			if nodes > 1 { // both halves inherit the redactions
				c.split(0, 2)
			}
			c.expectRedacted(keys)
			c.verifyAndRestart()
			c.expectRedacted(keys)
			c.compact()
			c.write(keys[0], "remind "+erasedText, "unsealed "+erasedText) // retries
			c.expectRedacted(keys)
			c.expectNoOriginals()
		})
	}
}

func TestRaftSnapshotHasPendingRedactions(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 3, true, false)
		keys := c.writeToRedact()
		c.redact()
		c.kill(2)
		c.must(os.RemoveAll(c.dirs[2]))
		c.start(2)
		c.awaitStatus(0, "healthy: 3 nodes")
		c.expectRedacted(keys)
		c.verifyAndRestart()
		c.compact()
		c.expectNoOriginals()
	})
}

func TestRetentionExpiresARecordWithAPendingRedaction(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, false, false)
		keys := c.writeToRedact()
		cutoff := timestamppb.Now()
		c.redact()
		c.SetPolicy(&retention.Policy{Kind: "note", ExpireBefore: cutoff})
		c.compact()
		if messages, _ := c.messages("", codes.OK); strings.Count(messages, redactedText) != 2*len(keys) {
			t.Errorf("the messages are %.300q", messages)
		}
		if history := c.history(keys[0]); strings.Contains(history, "remind") {
			t.Errorf("the history has not expired: %.200q", history)
		}
		c.expectNoOriginals()
	})
}

func TestVerifyFindsAMissingReplacement(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, false, false)
		c.writeToRedact()
		c.redact()
		c.must(c.procs[0].Node().Drain(t.Context())) // it checkpoints
		c.stopAndVerify()
		db, err := pebble.Open(c.dirs[0], &pebble.Options{})
		c.must(err)
		c.must(errors.Join(db.DeleteRange([]byte{7: 1, 0x19, 2}, []byte{7: 1, 0x19, 3}, nil), db.Close()))
		r, err := verify.Run(t.Context(), verify.Options{Dir: c.dirs[0], Catalog: c.options(0).Catalog})
		c.must(err)
		found := fmt.Sprint(r.Findings)
		if !strings.Contains(found, "replacement ") || !strings.Contains(found, "is missing") {
			t.Errorf("verify finds %s", found)
		}
	})
}
