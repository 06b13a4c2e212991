package node

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/retention"
	"github.com/granary-dev/granary/persistence/verify"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

// retainedKind puts the text of an event into every place where a grain can leave data.
var retainedKind = grains.Kind[*probev1.Reply]{Name: "note", Version: 1, Streams: []string{"notes"},
	Handlers: grains.Handlers[*probev1.Reply]{grains.On(func(t *grains.Turn, s *probev1.Reply, e *probev1.Passed) error {
		switch verb, _, _ := strings.Cut(e.GetToken(), " "); verb {
		case "reject":
			return grains.Reject(e.GetToken())
		case "fail":
			return errors.New(e.GetToken())
		case "remind":
			t.After(time.Hour, e)
		case "delete":
			t.Delete()
		}
		s.By += e.GetToken()
		t.Publish("notes", e)
		t.Reply(e)
		return nil
	})}}

// retaining is a cluster of [retainedKind].
type retaining struct {
	*archiving
	testclient.Client
}

// newRetaining starts a cluster. Unless automatic, it seals, expires and erases only when it is compacted.
func newRetaining(t *testing.T, nodes int, sharedArchive, automatic bool) *retaining {
	c := &retaining{archiving: newArchiving(t, nodes)}
	kinds, err := grains.NewCatalog(retainedKind.MustDefine(), retention.Kind.MustDefine())
	c.must(err)
	base := c.change
	c.change = func(i int, o *ProcessOptions) {
		base(i, o)
		o.Catalog, o.Archive.EraseDelay, o.Archive.RetryInterval = kinds, 200*time.Millisecond, 100*time.Millisecond
		if !automatic {
			o.Archive.EraseDelay, o.Archive.SealAge, o.Archive.RewriteInterval = time.Hour, time.Hour, 24*time.Hour
		}
	}
	if sharedArchive {
		c.urls = slices.Repeat([]string{t.TempDir()}, nodes)
	}
	c.start([]int{0, 1, 2}[:nodes]...)
	c.dial()
	return c
}

func (c *retaining) dial() { c.Client = c.client(0) }

// write uses each text as its event's id too.
func (c *retaining) write(key string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		payload, err := proto.Marshal(&probev1.Passed{Token: text})
		c.must(err)
		e := &granaryv1.Event{Grain: "note/" + key, Id: text, Type: "Passed",
			Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}
		c.Retry(codes.OK, func() error {
			_, err := granaryv1.NewEventServiceClient(c.Conn).Ask(c.t.Context(), &granaryv1.AskRequest{Event: e})
			if strings.Contains(fmt.Sprint(err), text) && strings.Contains(text, " ") { // the handler's own error
				return nil
			}
			return err
		})
	}
}

func (c *retaining) state(key string, seq uint64, want codes.Code) (text string) {
	c.t.Helper()
	req := &granaryv1.GetRequest{Grain: "note/" + key}
	if seq != 0 {
		req.At = &granaryv1.GetRequest_AtSeq{AtSeq: seq}
	}
	c.Retry(want, func() error {
		r, err := granaryv1.NewGrainServiceClient(c.Conn).Get(c.t.Context(), req)
		text = r.GetJson().GetFields()["by"].GetStringValue()
		return err
	})
	return text
}

func (c *retaining) history(key string) (texts string) {
	c.t.Helper()
	c.Retry(codes.OK, func() error {
		r, err := granaryv1.NewGrainServiceClient(c.Conn).History(c.t.Context(),
			&granaryv1.HistoryRequest{Grain: "note/" + key})
		for _, record := range r.GetRecords() {
			texts += record.GetPayload().GetFields()["token"].GetStringValue()
		}
		return err
	})
	return texts
}

// messages reads the stream from a position, or from the beginning.
func (c *retaining) messages(from string, want codes.Code) (texts, position string) {
	c.t.Helper()
	req := &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Stream{Stream: "notes"}, UntilLive: true,
		From: &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}}
	if from != "" {
		req.From = &granaryv1.SubscribeRequest_Position{Position: from}
	}
	c.Retry(want, func() error {
		stream, err := granaryv1.NewStreamServiceClient(c.Conn).Subscribe(c.t.Context(), req)
		for texts = ""; err == nil; {
			var r *granaryv1.SubscribeResponse
			if r, err = stream.Recv(); errors.Is(err, io.EOF) {
				return nil
			}
			for _, item := range r.GetItems() {
				texts += item.GetMessage().GetPayload().GetFields()["token"].GetStringValue()
			}
			position = r.GetPosition()
		}
		return err
	})
	return texts, position
}

func (c *retaining) stopAndVerify() {
	c.t.Helper()
	for i := range c.procs {
		c.kill(i)
	}
	for i, dir := range c.dirs {
		o := c.options(i)
		c.Verify(verify.Options{Dir: dir, Archive: o.Archive.Shared, Catalog: o.Catalog})
	}
}

func TestRetentionExpiresHistoryAndMessages(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, false, false)
		c.write("1", "a")
		_, lagging := c.messages("", codes.OK)
		c.write("1", "b", "c")
		c.write("2", "x", "y")
		_, current := c.messages("", codes.OK)
		c.SetPolicy(&retention.Policy{Kind: "note", LatestPerKey: true})
		c.compact()
		c.Expect(c.history("1"), "c")

		cutoff := timestamppb.Now()
		c.write("1", "d", "e")
		c.SetPolicy(&retention.Policy{Kind: "note", ExpireBefore: cutoff})
		c.compact()
		c.stopAndVerify()
		c.start(0)
		c.dial()
		c.Expect(c.history("1")+c.history("2"), "de")
		c.Expect(c.state("1", 0, codes.OK)+c.state("2", 0, codes.OK), "abcdexy")
		c.Expect(c.state("1", 4, codes.OK), "abcd")
		c.state("1", 2, codes.OutOfRange)
		texts, _ := c.messages("", codes.OK)
		c.Expect(texts, "abcxyde")

		c.SetPolicy(&retention.Policy{Stream: "notes", LatestPerKey: true})
		c.compact()
		texts, _ = c.messages(lagging, codes.OK)
		c.Expect(texts, "ye")
		c.Expect(c.state("1", 4, codes.OK), "abcd") // replay does not miss the dropped message

		c.SetPolicy(&retention.Policy{Stream: "notes", ExpireBefore: cutoff})
		c.compact()
		c.messages(lagging, codes.OutOfRange)
		for _, from := range []string{"", current} {
			texts, _ = c.messages(from, codes.OK)
			c.Expect(texts, "e")
		}
		c.stopAndVerify()
	})
}

func TestRetentionCutsWithinASegment(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, false, false)
		c.write("1", "a", "b")
		cutoff := timestamppb.Now()
		c.write("2", "x")
		c.SetPolicy(&retention.Policy{Kind: "note", ExpireBefore: cutoff})
		c.SetPolicy(&retention.Policy{Stream: "notes", ExpireBefore: cutoff})
		c.compact()
		texts, _ := c.messages("", codes.OK)
		c.Expect(texts, "x")
		c.Expect(c.history("1")+c.history("2"), "x")
		c.Expect(c.state("1", 0, codes.OK), "ab")
		c.stopAndVerify()
	})
}

func TestRetentionRunsByItself(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, false, true)
		c.SetPolicy(&retention.Policy{Kind: "note", MaxAge: durationpb.New(time.Second),
			IdleTtl: durationpb.New(time.Second)})
		c.write("kept", "remind "+keptText)
		c.write(erasedKey, erasedText)
		c.await("history has expired", func(*Node) bool { return c.history("kept") == "" })
		c.await("the idle grain is erased", func(*Node) bool {
			found, err := testdisk.FilesWith(t.Context(), c.dirs[0], erasedText)
			return err == nil && len(found) == 0 && c.state(erasedKey, 0, codes.OK) == ""
		})
		c.Expect(c.state("kept", 0, codes.OK), "remind "+keptText)
	})
}
