package gateway_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestContentTypeNeverBypassesTheStrictCodec(t *testing.T) {
	t.Parallel()
	n := start(t)
	good := publishBody(charged("box/1", "1", 5))
	for _, contentType := range []string{
		"application/json; charset=utf-8", "application/json;charset=UTF-8", `Application/JSON; Charset="utf-8"`,
		"APPLICATION/JSON", "application/json; version=1", "application/json;",
	} {
		if code, body := n.postRaw(t, publishPath, contentType, reader(good)); code != http.StatusOK {
			t.Errorf("%s: %d %s", contentType, code, body)
		}
		for reason, bad := range map[string]string{
			"MALFORMED_REQUEST": strings.Replace(good, `"id"`, `"idd"`, 1),
			"NESTED_TOO_DEEP":   `{"x":` + strings.Repeat("[", 1000),
			"TOO_MANY_EVENTS":   `{"events":[` + strings.Repeat("{},", 2000) + `{}]}`,
		} {
			code, body := n.postRaw(t, publishPath, contentType, reader(bad))
			if code == http.StatusOK || webFailure(t, body).reason != reason {
				t.Errorf("%s: %d %s, want %s", contentType, code, body, reason)
			}
		}
	}
	_, body := n.postRaw(t, publishPath, "application/json; charset=iso-8859-1", reader(good))
	if f := webFailure(t, body); f.reason != "UNSUPPORTED_CONTENT" {
		t.Errorf("another charset: %+v", f)
	}
	if code, body := n.postRaw(t, "/granary.v1.KindService/List", "Application/Proto; x=1", reader("")); code != 200 {
		t.Errorf("protobuf with a parameter: %d %s", code, body)
	}
}

func TestGzipOverGRPC(t *testing.T) {
	t.Parallel()
	n := start(t)
	compressed := grpc.UseCompressor("gzip")
	events := []*granaryv1.Event{charged("box/1", "", 5)}
	if _, err := n.events.Publish(t.Context(), &granaryv1.PublishRequest{Events: events}, compressed); err != nil {
		t.Error(err)
	}
	if _, err := n.kinds.List(t.Context(), &granaryv1.KindServiceListRequest{}, compressed); err != nil {
		t.Errorf("an empty message: %v", err)
	}
	huge := strings.Repeat("x", 9<<20)
	_, err := n.grains.Get(t.Context(), &granaryv1.GetRequest{Grain: huge}, compressed)
	if f := grpcFailure(err); f.reason != "REQUEST_TOO_LARGE" {
		t.Errorf("too large when decompressed: %+v", f)
	}
	stream, err := n.events.PublishStream(t.Context(), compressed)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"", "REQUEST_TOO_LARGE"} {
		if err := stream.Send(&granaryv1.PublishStreamRequest{Batch: uint64(i + 1), Events: events}); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); grpcFailure(err).reason != want || want == "" && err != nil {
			t.Errorf("batch %d: %v, want %q", i+1, err, want)
		}
		events = []*granaryv1.Event{{Grain: huge}}
	}
}

func gzipped(text string) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.Bytes()
}

func TestGzipOverHTTP(t *testing.T) {
	t.Parallel()
	n := start(t)
	for _, c := range []struct{ path, contentType, body string }{
		{publishPath, "application/json", publishBody(charged("box/1", "", 5))},
		{"/v1/events", oneEvent, goodEvent},
	} {
		good := gzipped(c.body)
		for want, body := range map[string][]byte{
			`"seq"`:             good,
			"MALFORMED_REQUEST": good[:len(good)-4],
			"REQUEST_TOO_LARGE": gzipped(c.body + strings.Repeat(" ", 4<<20)),
		} {
			header := http.Header{"Content-Type": {c.contentType}, "Content-Encoding": {"GZIP"}}
			if _, got := n.request(t, http.MethodPost, c.path, header, string(body)); !strings.Contains(got, want) {
				t.Errorf("%s: %s, want %s", c.path, got, want)
			}
		}
	}
	header := http.Header{"Content-Type": {"application/proto"}, "Content-Encoding": {"gzip"}}
	if code, got := n.request(t, http.MethodPost, "/granary.v1.KindService/List", header, ""); code != http.StatusOK {
		t.Errorf("an empty message: %d %s", code, got)
	}
}

func (n *node) request(t *testing.T, method, path string, header http.Header, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.addr+path, reader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = header
	res, err := n.web.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	got, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, string(got)
}

func TestErrorsQuoteAnExcerpt(t *testing.T) {
	t.Parallel()
	n := start(t)
	long := strings.Repeat("z", 10_000)
	check := func(path string, header http.Header, body string) {
		t.Helper()
		code, got := n.request(t, http.MethodPost, path, header, strings.ReplaceAll(body, "LONG", long))
		if code == http.StatusOK || strings.Contains(got, long[:300]) {
			t.Errorf("%.40s %.40v %s: status %d, %d bytes: %.200s", path, header, body, code, len(got), got)
		}
	}
	plain := http.Header{"Content-Type": {"application/json"}}
	check("/"+long, plain, "{}")
	for _, fields := range []string{
		`"LONG":1`, `"time":"LONG"`, `"protobuf":"LONG!"`, `"json":{"LONG":1}`, `"json":{"amountCents":"LONG"}`,
		`"json":{},"id":"LONG"`, `"json":{},"tenant":"LONG"`, `"json":{},"headers":{"LONG":""}`,
	} {
		check(publishPath, plain, `{"events":[{"grain":"box/1","type":"Charged",`+fields+`}]}`)
	}
	for _, body := range []string{`{"grain":"LONG"}`, `{"grain":"LONG/1"}`, `{"grain":"box/1","type":"LONG"}`} {
		check("/granary.v1.GrainService/Query", plain, body)
	}
	for _, name := range []string{"Content-Encoding", "Connect-Timeout-Ms", "Connect-Protocol-Version"} {
		check(publishPath, http.Header{"Content-Type": {"application/json"}, name: {long}}, "{}")
	}
	for _, header := range []http.Header{{"Ce-" + long: {"%"}}, {"Ce-" + long: {"a", "b"}}, {"Content-Type": {long}}} {
		check("/v1/events", header, "{}")
	}
}
