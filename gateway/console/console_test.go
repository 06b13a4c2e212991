package console

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
)

func get(t *testing.T, name string, header http.Header) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, Path+name, nil)
	r.Header = header
	Handler{}.ServeHTTP(w, r)
	return w
}

func TestViewsGetThePage(t *testing.T) {
	for _, name := range []string{"", "cluster", "grain?name=a/b.c"} {
		w := get(t, name, nil)
		policy := w.Header().Get("Content-Security-Policy")
		if !bytes.Equal(w.Body.Bytes(), assets()["index.html"].plain) || w.Code != http.StatusOK {
			t.Errorf("%q: status %d, body %.40q", name, w.Code, w.Body)
		}
		if !strings.HasPrefix(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%q has the policy %q", name, policy)
		}
	}
	for _, name := range []string{"missing.js", "grain/1", "decision/shop/payment", "../console.go"} {
		if w := get(t, name, nil); w.Code != http.StatusNotFound {
			t.Errorf("%q: status %d", name, w.Code)
		}
	}
}

func TestDecisionPathRedirectsToItsView(t *testing.T) {
	w := get(t, "decision/shop/payment/a%2Fb.c%20%26+", nil)
	want := "../../../decision?app=shop&event=payment&id=a%2Fb.c+%26%2B"
	if got := w.Header().Get("Location"); w.Code != http.StatusFound || got != want {
		t.Errorf("status %d, location %q; want %q", w.Code, got, want)
	}
}

func TestCompressionAndCaching(t *testing.T) {
	w := get(t, "console.js", http.Header{"Accept-Encoding": {"gzip, br"}})
	r, err := gzip.NewReader(w.Body)
	if err != nil {
		t.Fatal(err)
	}
	if body, err := io.ReadAll(r); err != nil || !bytes.Equal(body, get(t, "console.js", nil).Body.Bytes()) {
		t.Errorf("the compressed script differs: %v", err)
	}
	if w = get(t, "console.js", http.Header{"If-None-Match": w.Header()["Etag"]}); w.Code != http.StatusNotModified {
		t.Errorf("revalidation: status %d", w.Code)
	}
}

func TestAssets(t *testing.T) {
	const limit = 250_000
	size := 0
	for name, a := range assets() {
		size += len(a.compressed)
		if contentTypes[path.Ext(name)] == "" {
			t.Errorf("%s has no content type", name)
		}
	}
	t.Logf("%d bytes gzipped", size)
	if size > limit {
		t.Errorf("the console exceeds %d bytes gzipped", limit)
	}
}
