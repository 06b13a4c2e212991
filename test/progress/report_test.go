package main

import (
	"strings"
	"testing"
	"time"
)

func TestReport(t *testing.T) {
	var out strings.Builder
	r := newReport(&out, 5)
	feed := func(events string) {
		for line := range strings.Lines(strings.ReplaceAll(events, "@", module)) {
			r.add([]byte(line))
		}
	}
	r.waiting(20 * time.Second)
	feed(`go: downloading a module
{"Action":"output","Package":"@/slow","Test":"TestHangs","Output":"=== RUN   TestHangs\n"}
{"Action":"output","Package":"@/slow","Test":"TestHangs","Output":"last words\n"}
{"Action":"output","Package":"@/a","Output":"ok  \t@/a\t(cached)\n"}
{"Action":"pass","Package":"@/a"}
{"Action":"output","Package":"@/b","Test":"TestGood","Output":"hidden\n"}
{"Action":"output","Package":"@/b","Test":"TestBad","Output":"got 1, want 2\n"}
{"Action":"pass","Package":"@/b","Test":"TestGood"}
{"Action":"fail","Package":"@/b","Test":"TestBad"}
{"Action":"fail","Package":"@/b","Elapsed":1.5}
{"Action":"build-output","ImportPath":"@/c","Output":"c.go:1: undefined: x\n"}
{"Action":"fail","Package":"@/c"}
{"Action":"output","Package":"@","Output":"PASS\n"}
{"Action":"pass","Package":"@","Elapsed":2}
`)
	r.waiting(90 * time.Second)
	r.finish()
	const want = `[0/5] after 20s: compiling
go: downloading a module
[1/5] ok   ./a (cached)
got 1, want 2
[2/5] FAIL ./b 1.5s
c.go:1: undefined: x
[3/5] FAIL ./c 0.0s
[4/5] ok   . 2.0s
[4/5] after 1m30s: ./slow
last words
[5/5] FAIL ./slow 0.0s
FAIL ./b ./c ./slow
`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}
