package topic

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cli"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func describeInput(in messageInput, r io.Reader) (got string) {
	err := in.read(r, func(batch []*messagingv1.TopicMessage) error {
		for _, m := range batch {
			got += fmt.Sprintf("[%s|%s|%s]", m.GetId(), m.GetKey(), m.GetData())
		}
		return nil
	})
	if err != nil {
		got += err.Error()
	}
	return got
}

func TestMessageInput(t *testing.T) {
	lines, keyed, json := messageInput{}, messageInput{separator: ":", idPrefix: "p"}, messageInput{format: "json"}
	for _, c := range []struct {
		in         messageInput
		text, want string
	}{
		{lines, "", ""},
		{lines, "\ufeff007\r\n\r\n b \xff", "[||007][|| b \xff]"},
		{lines, "\xff\xfe\xe9\x00\n\x00", "[||é]"},
		{lines, "a\rb\r", `line 1: the lines end in CR alone; pipe them through tr '\r' '\n'`},
		{lines, "a\n" + strings.Repeat("x", maxMessageBytes), "[||a]line 2: " + errMessageSize.Error()},
		{lines, strings.Repeat("x", maxMessageLine+1), "line 1: " + errMessageSize.Error()},
		{keyed, "a:1:2\n \nb:\nc\n", `[p:1|a|1:2][p:3|b|]line 4: the key separator ":" is missing`},
		{keyed, "a:\n" + strings.Repeat("k", 513) + ":", "[p:1|a|]line 2: the key exceeds the limit of 512 bytes"},
		{json, `{"id":"i","key":"k","json":[9007199254740993]}`, "[i|k|[9007199254740993]]"},
		{json, `{"data":"/w=="}` + "\n \n" + `{"text":""}`, "[||\xff][||]"},
		{json, `{"key":7}`, "line 1: key cannot be a JSON number"},
		{json, `{"text":"a"}{}`, "line 1: unexpected text after the JSON object"},
		{json, `{"text":"a","tombstone":true}`, "line 1: want exactly one of text, json, data and tombstone"},
	} {
		if got := describeInput(c.in, strings.NewReader(c.text)); got != c.want {
			t.Errorf("%.50q: got %.200q, want %q", c.text, got, c.want)
		}
	}
}

func TestMessageInputDoesNotWaitForMore(t *testing.T) {
	r := strings.NewReader("a\nb\n")
	_ = new(messageInput).read(iotest.OneByteReader(r), func([]*messagingv1.TopicMessage) error { return io.EOF })
	if r.Len() != 2 {
		t.Errorf("%d bytes were left at the first publish, want 2", r.Len())
	}
}

func TestMessageInputAcceptsConsumedMessages(t *testing.T) {
	for want, m := range map[string]*messagingv1.Message{
		"[||1.5]": {Type: "google.protobuf.DoubleValue", Json: structpb.NewNumberValue(1.5)},
		"[|k|]":   {Type: "shop.Gone", Key: "k", Tombstone: true, Json: structpb.NewStructValue(&structpb.Struct{})},
	} {
		line, err := cli.JSONText(viewOfMessage(m), "")
		if got := describeInput(messageInput{format: "json"}, strings.NewReader(line)); err != nil || got != want {
			t.Errorf("%s: got %s (%v), want %s", line, got, err, want)
		}
	}
}

func FuzzMessageInput(f *testing.F) {
	f.Add("lines", "\ufeffa:b\r\n\nc")
	f.Add("json", `{"key":"k","headers":{"a":"b"},"text":"t"}`)
	f.Fuzz(func(t *testing.T, format, text string) {
		in := messageInput{format: format, separator: ":"}
		whole := describeInput(in, strings.NewReader(text))
		if slow := describeInput(in, iotest.OneByteReader(strings.NewReader(text))); slow != whole {
			t.Errorf("the result depends on read sizes: %q and %q", whole, slow)
		}
	})
}

// A terminal may report a width of 0, as under docker run -t.
func TestConsumeEscapesOnlyForTerminals(t *testing.T) {
	const text = "\x1b[1;31mred\x1b]0;title\a\n"
	for terminal, want := range map[bool]string{true: `\u001b[1;31mred\u001b]0;title\u0007\u000a`, false: text} {
		a := &cli.App{Screen: cli.Screen{OutTerminal: terminal}}
		if got, err := messageLine(a, messageView{Text: new(text)}); got != want || err != nil {
			t.Errorf("terminal %v: got %q, %v", terminal, got, err)
		}
	}
}
