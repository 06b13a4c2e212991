package s3

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/archivetest"
)

// bucket is a transport that acts as an S3 bucket with Object Lock, without a network.
type bucket struct {
	mu      sync.Mutex
	objects map[string][]byte
	hosts   []string
	// fault is called with the number of each request, from 1. It returns a status, or one of the constants below.
	fault func(request int) int
}

const (
	noFault = iota
	connectionReset
	brokenBody
)

func (b *bucket) RoundTrip(r *http.Request) (*http.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hosts = append(b.hosts, r.URL.Host)
	w, fault := httptest.NewRecorder(), noFault
	if b.fault != nil {
		fault = b.fault(len(b.hosts))
	}
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	switch fault {
	case connectionReset:
		return nil, errors.New("connection reset")
	case noFault, brokenBody:
		b.serve(w, r, body)
	default:
		w.WriteHeader(fault)
	}
	response := w.Result()
	if data := w.Body.Bytes(); fault == brokenBody && len(data) > 0 {
		response.Body = io.NopCloser(io.MultiReader(bytes.NewReader(data[:len(data)/2]),
			iotest.ErrReader(io.ErrUnexpectedEOF)))
	}
	return response, nil
}

func (b *bucket) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	key, sum := strings.TrimPrefix(r.URL.Path, "/bucket/"), md5.Sum(body)
	data, exists := b.objects[key]
	switch {
	case r.Method == http.MethodPut && r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]):
		w.WriteHeader(http.StatusBadRequest)
	case r.Method == http.MethodPut:
		b.objects[key] = body
	case r.Method == http.MethodDelete:
		delete(b.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case r.URL.Query().Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult>")
		for key, data := range b.objects {
			if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><LastModified>2026-01-01T00:00:00Z</LastModified>"+
					"</Contents>", key, len(data))
			}
		}
		fmt.Fprint(w, "</ListBucketResult>")
	case !exists:
		w.WriteHeader(http.StatusNotFound)
	default:
		w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(data)))
		w.Header().Set("X-Amz-Version-Id", "v1")
		http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(data))
	}
}

func (b *bucket) open(t *testing.T, location string, getenv func(string) string, retryFor time.Duration) *store {
	c, err := parseConfig(location, getenv)
	if err != nil {
		t.Fatal(err)
	}
	b.objects, c.options.Transport = map[string][]byte{}, b
	s, err := newStore(c, retryFor)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

const fakeURL = "s3://bucket?endpoint=https://127.0.0.1:1"

func TestContractHoldsWhenEveryOtherRequestFails(t *testing.T) {
	for _, fault := range []int{connectionReset, brokenBody, 429, 500, 503} {
		t.Run(fmt.Sprint(fault), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &bucket{fault: func(request int) int { return request % 2 * fault }}
				archivetest.Run(t, b.open(t, fakeURL, environment, 0))
			})
		})
	}
}

func TestStreamsAreRetriedAndResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		want := bytes.Repeat([]byte("0123456789"), 1000)
		for _, buffered := range []int64{maxBuffered, 100} {
			// An upload fails twice. Each of the next downloads delivers half of what remains.
			b := &bucket{fault: func(request int) int {
				return []int{503, connectionReset, noFault, brokenBody, 500, brokenBody, brokenBody, noFault}[request-1]
			}}
			s := b.open(t, fakeURL, environment, 0)
			s.maxBuffered = buffered
			if err := s.Put(t.Context(), "x", iotest.HalfReader(bytes.NewReader(want)), int64(len(want))); err != nil {
				t.Fatal(err)
			}
			if got, err := archive.ReadAll(t.Context(), s, "x"); err != nil || !bytes.Equal(got, want) {
				t.Errorf("read %d bytes, %v", len(got), err)
			}
		}
	})
}

func TestDownloadDoesNotMixVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, replacement := range []map[string][]byte{{"x": []byte("bbbb")}, {}} {
			b := &bucket{}
			s := b.open(t, fakeURL, environment, time.Minute)
			b.objects["x"] = []byte("aaaa")
			b.fault = func(request int) int {
				if request == 1 {
					return brokenBody
				}
				b.objects = replacement
				return noFault
			}
			if got, err := archive.ReadAll(t.Context(), s, "x"); !errors.Is(err, archive.ErrUnavailable) {
				t.Errorf("read %q, %v", got, err)
			}
		}
	})
}

func TestRetryLimits(t *testing.T) {
	for name, c := range map[string]struct {
		retryFor        time.Duration
		fault, failures int
		requests        int
	}{
		"a command outlasts throttling": {time.Minute, 503, 10, 11},
		"a node gives up early":         {0, 503, 10, minAttempts},
		"the endpoint never answered":   {time.Minute, connectionReset, 10, minAttempts},
		"access is denied":              {time.Minute, 403, 10, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &bucket{fault: func(request int) int {
				if request > c.failures {
					return noFault
				}
				return c.fault
			}}
			err := archive.PutBytes(t.Context(), b.open(t, fakeURL, environment, c.retryFor), "x", []byte("x"))
			if len(b.hosts) != c.requests || (err == nil) != (c.requests > c.failures) {
				t.Errorf("%s: %d requests, %v", name, len(b.hosts), err)
			}
		})
	}
}

func TestStatReportsVersioning(t *testing.T) {
	b := &bucket{}
	s := b.open(t, fakeURL, environment, 0)
	b.objects["x"] = nil
	if o, err := s.Stat(t.Context(), "x"); err != nil || !o.Versioned {
		t.Errorf("got %+v, %v", o, err)
	}
}

func TestAmazonHostIsDualStackOnlyOnRequest(t *testing.T) {
	const plain, dual = "s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com"
	for _, c := range []struct{ query, variable, want string }{
		{"region=eu-west-1", "", plain},
		{"endpoint=https://" + plain, "", plain},
		{"endpoint=https://" + dual, "", dual},
		{"region=eu-west-1", "true", dual},
	} {
		env := map[string]string{"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": secret,
			"AWS_USE_DUALSTACK_ENDPOINT": c.variable}
		b := &bucket{}
		s := b.open(t, "s3://bucket?"+c.query, func(name string) string { return env[name] }, 0)
		if err := s.Delete(t.Context(), "x"); err != nil || !slices.Equal(b.hosts, []string{"bucket." + c.want}) {
			t.Errorf("%+v: requests went to %v: %v", c, b.hosts, err)
		}
	}
}
