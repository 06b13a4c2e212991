package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/persistence/archive"
)

const secret = "hunter2"

func environment(name string) string {
	return map[string]string{"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": secret, "AWS_REGION": "north",
		"AWS_ENDPOINT_URL": "http://127.0.0.1:1"}[name]
}

func TestConfig(t *testing.T) {
	for location, want := range map[string]string{
		"s3://bucket": "bucket  127.0.0.1:1 false north",
		"s3://bucket/a/b/?endpoint=https://127.0.0.1:2/&region=south": "bucket a/b/ 127.0.0.1:2 true south",

		"s3://id:" + secret + "/x@bucket":       "must not contain credentials",
		"s3://id:" + secret:                     "invalid S3 URL",
		"s3://bucket?secret=" + secret:          "the parameters are",
		"s3://bucket?credentials=" + secret:     "only value",
		"s3://bucket?endpoint=":                 "one value",
		"s3://bucket?endpoint=127.0.0.1:2":      "invalid S3 endpoint",
		"s3://bucket?endpoint=http://[::1]/sub": "invalid S3 endpoint",
		"s3://bucket?addressing=dns":            "path or virtual",
		"s3://127.0.0.1:2/bucket":               "?endpoint=",
		"s3:///prefix":                          "Bucket name",
	} {
		c, err := parseConfig(location, environment)
		got := fmt.Sprintln(c.bucket, c.prefix, c.host, c.options.Secure, c.options.Region)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) || strings.Contains(got, secret) {
			t.Errorf("%s: got %q, want %q", location, got, want)
		}
	}
}

func TestOutageIsNotDataLoss(t *testing.T) {
	refuse := func(status int, code string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		}
	}
	truncate := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		w.Header().Set("Content-Length", "10")
		fmt.Fprint(w, "01234")
		w.(http.Flusher).Flush()
	}
	for name, handler := range map[string]http.HandlerFunc{
		"throttled": refuse(503, "SlowDown"),
		"denied":    refuse(403, "AccessDenied"),
		"no bucket": refuse(404, "NoSuchBucket"),
		"truncated": truncate,
		"stalled": func(w http.ResponseWriter, r *http.Request) {
			truncate(w, r)
			<-r.Context().Done()
		},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(handler)
			defer server.Close()
			s, err := open("s3://bucket/p?endpoint="+server.URL, environment, 0, 200*time.Millisecond)
			if err != nil {
				t.Fatal(err)
			}
			_, err = archive.ReadAll(t.Context(), s, "x")
			if !errors.Is(err, archive.ErrUnavailable) || !strings.Contains(err.Error(), "s3://bucket/p/x") ||
				strings.Contains(err.Error(), secret) {
				t.Errorf("Get: %v", err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if _, err := s.List(ctx, ""); err == nil {
				t.Error("a canceled List reported an empty store")
			}
		})
	}
}
