package topic

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strconv"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/charset"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	maxMessageBytes = 1 << 20
	// maxMessageLine fits a message in which JSON escapes every byte.
	maxMessageLine = 8 * maxMessageBytes
)

var errMessageSize = errors.New("the encoded message exceeds the limit of 1 MiB")

// messageInput turns lines into topic messages.
type messageInput struct {
	format, key, separator, idPrefix string
	headers                          map[string]string
	delay                            *durationpb.Duration
}

// read calls publish whenever the next line is not buffered yet, so that slow input is not held back. It publishes all
// the lines before an invalid one.
func (in *messageInput) read(r io.Reader, publish func([]*messagingv1.TopicMessage) error) error {
	lines := bufio.NewReaderSize(r, maxMessageLine)
	first, err := lines.Peek(1)
	if errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		return err
	}
	if first[0] >= 0xef { // only then wait for enough input to recognize a byte order mark
		lines = bufio.NewReaderSize(charset.Reader(lines), maxMessageLine)
	}
	var batch []*messagingv1.TopicMessage
	for number := 1; ; number++ {
		m, err := in.next(lines, number)
		if m != nil {
			batch = append(batch, m)
		}
		rest, _ := lines.Peek(lines.Buffered())
		if err != nil || len(batch) == client.MaxBatchMessages || bytes.IndexByte(rest, '\n') < 0 {
			in.schedule(batch)
			if err := publish(batch); err != nil {
				return err
			}
			batch = nil
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
}

func (in *messageInput) schedule(batch []*messagingv1.TopicMessage) {
	if in.delay != nil {
		due := timestamppb.New(time.Now().Add(in.delay.AsDuration()))
		for _, m := range batch {
			m.DeliverTime = due
		}
	}
}

// next returns nil for an empty line. The last message may come with io.EOF.
func (in *messageInput) next(lines *bufio.Reader, number int) (*messagingv1.TopicMessage, error) {
	line, end := lines.ReadSlice('\n')
	line = bytes.TrimRight(line, "\r\n")
	switch structured := in.format == "json" || in.separator != ""; {
	case errors.Is(end, bufio.ErrBufferFull):
		return nil, errMessageSize
	case end != nil && !errors.Is(end, io.EOF), len(line) == 0, structured && len(bytes.TrimSpace(line)) == 0:
		return nil, end
	case number == 1 && bytes.HasPrefix(line, []byte("\x1f\x8b\x08")):
		return nil, errors.New("the input is compressed; pipe it through gunzip")
	case number == 1 && end != nil && bytes.Contains(line, []byte("\r")):
		return nil, errors.New(`the lines end in CR alone; pipe them through tr '\r' '\n'`)
	}
	m := &messagingv1.TopicMessage{Key: in.key, Headers: in.headers}
	if in.idPrefix != "" {
		m.Id = in.idPrefix + ":" + strconv.Itoa(number)
	}
	parse := in.parseLine
	if in.format == "json" {
		parse = parseMessageJSON
	}
	switch err := parse(line, m); {
	case err != nil:
		return nil, err
	case !utf8.ValidString(m.GetKey()):
		return nil, charset.ErrNotUTF8
	case len(m.GetKey()) > grains.MaxKeyBytes:
		return nil, fmt.Errorf("the key exceeds the limit of %d bytes", grains.MaxKeyBytes)
	case m.SizeVT() > maxMessageBytes:
		return nil, errMessageSize
	}
	return m, end
}

func (in *messageInput) parseLine(line []byte, m *messagingv1.TopicMessage) error {
	if in.separator != "" {
		key, payload, found := bytes.Cut(line, []byte(in.separator))
		if !found {
			return fmt.Errorf("the key separator %q is missing", in.separator)
		}
		m.Key, line = string(key), payload
	}
	m.Data = bytes.Clone(line)
	return nil
}

func parseMessageJSON(line []byte, m *messagingv1.TopicMessage) error {
	if !utf8.Valid(line) {
		return charset.ErrNotUTF8
	}
	var v messageView
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	var mismatch *json.UnmarshalTypeError
	switch err := d.Decode(&v); {
	case errors.As(err, &mismatch):
		return fmt.Errorf("%s cannot be a JSON %s", cmp.Or(mismatch.Field, "a message"), mismatch.Value)
	case err != nil:
		return fmt.Errorf(`%w; want one object per line, such as {"key":"a","text":"b"}`, err)
	case len(bytes.TrimSpace(line[d.InputOffset():])) > 0:
		return errors.New("unexpected text after the JSON object")
	}
	payloads := 0
	for _, set := range []bool{v.Text != nil, v.JSON != nil, v.Data != nil, v.Tombstone} {
		if set {
			payloads++
		}
	}
	if payloads != 1 {
		return errors.New("want exactly one of text, json, data and tombstone")
	}
	if m.Data = append(v.Data, v.JSON...); v.Text != nil {
		m.Data = []byte(*v.Text)
	}
	m.Key, m.Id, m.Tombstone = cmp.Or(v.Key, m.Key), cmp.Or(v.ID, m.Id), v.Tombstone
	m.Headers = maps.Collect(maps.All(m.Headers))
	maps.Copy(m.Headers, v.Headers)
	return nil
}
