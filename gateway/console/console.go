// Package console serves the web console. `make console` builds its assets from the sources in console/.
package console

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/granary-dev/granary/internal/auth"
)

// Path is the console's location on the API port.
const Path = "/ui/"

const connectSelf = "connect-src 'self'"

const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	connectSelf + "; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types svelte-trusted-html"

// The mime package would take these from the machine's configuration.
var contentTypes = map[string]string{
	".css": "text/css; charset=utf-8", ".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8",
	".svg": "image/svg+xml", ".txt": "text/plain; charset=utf-8",
}

//go:embed assets
var embedded embed.FS

type asset struct {
	plain, compressed []byte
	etag              string
}

func etagOf(data []byte) string { return fmt.Sprintf(`W/"%.12x"`, sha256.Sum256(data)) }

// Embedded files and memory buffers do not fail.
var assets = sync.OnceValue(func() map[string]asset {
	all := map[string]asset{}
	files, _ := fs.ReadDir(embedded, "assets")
	for _, file := range files {
		plain, _ := embedded.ReadFile("assets/" + file.Name())
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, _ = w.Write(plain)
		_ = w.Close()
		all[file.Name()] = asset{plain, compressed.Bytes(), etagOf(plain)}
	}
	return all
})

// Handler serves the console.
type Handler struct {
	// SignIn and Redeem are nil on a node without access control.
	SignIn func(context.Context) (auth.SignIn, error)
	Redeem func(context.Context, url.Values) (auth.Tokens, error)
}

// ServeHTTP answers a request below [Path]. A name without an extension is a view, which the page itself resolves.
func (c Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	if location, ok := decisionLocation(r.URL); ok {
		h.Set("Location", location)
		w.WriteHeader(http.StatusFound)
		return
	}
	name := strings.TrimPrefix(r.URL.Path, Path)
	if name == signInFile {
		c.serveSignIn(w, r)
		return
	}
	if !strings.ContainsAny(name, "./") {
		name = "index.html"
	}
	a, ok := assets()[name]
	if !ok {
		http.NotFound(w, r)
		return
	}
	if name == "index.html" {
		policy := c.pagePolicy(r.Context())
		h.Set("Content-Security-Policy", policy)
		a.etag = etagOf([]byte(a.etag + policy)) // a cache may keep the old policy after a 304
	}
	h.Set("Content-Type", contentTypes[path.Ext(name)])
	h.Set("Cache-Control", "no-cache")
	h.Set("ETag", a.etag)
	h.Set("Vary", "Accept-Encoding")
	body := a.plain
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
		body = a.compressed
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(body))
}

// decisionLocation returns the view for decision/APP/EVENT/ID. The page loads its assets by relative URLs, so it only
// works directly below [Path]. The location is relative too, because a proxy may mount the node under a path.
func decisionLocation(u *url.URL) (string, bool) {
	rest, ok := strings.CutPrefix(u.EscapedPath(), Path+"decision/")
	parts := strings.Split(rest, "/")
	if !ok || len(parts) != 3 {
		return "", false
	}
	query := url.Values{}
	for i, name := range []string{"app", "event", "id"} {
		value, _ := url.PathUnescape(parts[i]) // EscapedPath returns only valid escapes
		query.Set(name, value)
	}
	return "../../../decision?" + query.Encode(), true
}
