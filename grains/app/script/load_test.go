package script_test

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/script"
	"github.com/granary-dev/granary/grains/app/spec"
)

var sharedFiles = map[string]string{
	"lib/money.star": "load('../rate.star', 'RATE')\ndef fee(cents):\n  return RATE // cents\ndef _own():\n  pass\n" +
		"def refund(ctx):\n  _later(ctx)\ndef _later(c):\n  c.after('t', 1, '_refund')\n",
	"rate.star": "RATE = 100\nSEEN = []\n", "broken.star": "\nX = 1 // 0\n", "x.star": "load('y.star', 'a')",
	"y.star": "\nload('x.star', 'a')", "heavy.star": "X = [0 for _ in range(80000)]",
}

func compileWith(text string, files map[string]string) (*script.Program, error) {
	return script.CompileWith("a.star", text, func(path string) (string, error) {
		if text, found := files[path]; found {
			return text, nil
		}
		return "", fs.ErrNotExist
	})
}

func TestLoadedFunctionsAreNoMethods(t *testing.T) {
	const text = "load('./lib/money.star', cost = 'fee')\nload('rate.star', 'RATE')\ndef f(ctx):\n" +
		"  return cost(ctx.state['n']) + RATE\n"
	first := must(compileWith(text, sharedFiles))
	p := must(script.Compile("a.star", text, first.Shared...))
	if len(p.Shared) != 2 || len(p.Signatures()) != 1 || len(p.Mistakes) != 0 || p.Digest != first.Digest {
		t.Errorf("got %v, %v and %v", p.Shared, p.Signatures(), p.Mistakes)
	}
	for state, want := range map[string]string{
		`{"n":5}`: "120", `{"n":0}`: "lib/money.star:3: floored division by zero (called from a.star:4)",
	} {
		if result, _ := run(t, p, state); result.Text != want {
			t.Errorf("got %s, want %s", result.Text, want)
		}
	}
	first.Shared[1].Text += "\n"
	if must(script.Compile("a.star", text, first.Shared...)).Digest == p.Digest {
		t.Error("an edit of a shared file has left the digest")
	}
}

func TestFaultsOfLoads(t *testing.T) {
	for text, want := range map[string]string{
		"load('none.star', 'a')":        `a.star:1: cannot load "none.star": file does not exist`,
		"load('lib/../../a.star', 'a')": "outside the directory of the app file",
		"load('/rate.star', 'a')":       "write a path relative", `load('..\\a.star', 'a')`: "write a path relative",
		"load('app.yaml', 'a')": "must end in .star", "load('./a.star', 'a')": "each other: a.star, a.star",
		"load('x.star', 'a')":            `y.star:2: cannot load "x.star": the files load each other: x.star, y.star, x.star`,
		"load('broken.star', 'X')":       "broken.star:2: floored division by zero",
		"load('rate.star', 'RAT')":       `a.star:1: rate.star: unknown name "RAT"`,
		"load('lib/money.star', '_own')": "_own is private", "load('lib/money.star', 'RATE')": "unknown name",
		"load('rate.star', 'RATE', 'RATE')": "loaded twice", "load('rate.star', 'RATE')\nRATE = 1": "loaded and defined",
		"def f(ctx):\n  load('rate.star', 'RATE')":                     "a.star:2: load must be at the top level",
		"load('rate.star', 'SEEN')\nSEEN.append(1)":                    "a.star:2: append: cannot append to frozen",
		"load('heavy.star', 'X')\nY = [list(X) for _ in range(5)]":     "more than 1000000 steps",
		"load('lib/money.star', 'refund')\ndef f(ctx):\n  refund(ctx)": `lib/money.star:9: unknown method "_refund"`,
	} {
		p, err := compileWith(text, sharedFiles)
		if err == nil && len(p.Mistakes) > 0 {
			err = p.Mistakes[0]
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	n := 0
	_, err := script.CompileWith("a.star", "load('0.star', 'a')", func(string) (string, error) {
		n++
		return fmt.Sprintf("load('%d.star', 'a')", n), nil
	})
	if n != script.MaxSharedFiles || !strings.Contains(err.Error(), "more than 64 files") {
		t.Errorf("after %d files: %v", n, err)
	}
}

func TestLiteralCallsAreChecked(t *testing.T) {
	const app = "app: t\nactors: {order: {file: order.star}, show: {file: show.star}}"
	const missing = `order.star:3: ctx.call: show: unknown method "_got"`
	for call, want := range map[string]string{
		`call("show/1", "_got")`: missing, `call("show/" + x + "/" + x, "_got")`: missing,
		`call("show/%s" % x, "_got")`: missing, `call(method = "_got", actor = "show/{}".format(x))`: missing,
		`call(("show" + "/") + x, "_got")`: missing, `call("shows/" + x, "_sell")`: `unknown actor "shows"`,
		`call(x, "_commit")`:            `no actor of the app has the method "_commit"`,
		`call("show/1", "_sell")`:       "the argument seats is missing",
		`call(x, "_sell", {"seat": 1})`: `unknown argument "seat"`,
		`call(x, "f", x, "_got")`:       "the argument id is missing",
		`after("t", 1, "f", {"y": 1})`:  `unknown argument "y"`,
		`every("t", 1, "_none")`:        `order.star:3: unknown method "_none"`,
		`call("show" + x, "_got", x)`:   "", `call("%s/1" % x, "_got", x)`: "", `call("show/1", x)`: "",
		`call("show/1", "_sell", {x: 1})`: "", `call("show/1", "_sell", **x)`: "", `call("show/1", "_" + x)`: "",
		`call("show/1", "_sell", {"seats": 1}, then = "_got", keep = {"id": 1})`: "", `send("e", x, then = None)`: "",
	} {
		files := map[string]string{"show.star": "def _sell(ctx, seats):\n  pass\n",
			"order.star": "def f(ctx, x):\n  c = ctx\n  c." + call + "\ndef _got(ctx, result, error, id):\n  pass\n"}
		_, _, err := spec.CheckWith(app, nil, func(_, path string) (string, error) { return files[path], nil })
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", call, err, want)
		}
	}
}

func TestSharedFilesCountInTheLimit(t *testing.T) {
	const app = "app: t\nactors: {a: {file: a.star}, b: {file: a.star}, c: {file: a.star}, d: {file: a.star}}"
	for size, want := range map[int]string{100 << 10: "<nil>", 128<<10 - 10: "512 KiB in all", 128 << 10: "128 KiB"} {
		files := map[string]string{"a.star": "load('x.star', 'X')", "x.star": "X = 1 " + strings.Repeat("#", size)}
		s, _, err := spec.CheckWith(app, nil, func(_, path string) (string, error) { return files[path], nil })
		if !strings.Contains(fmt.Sprint(err), want) || err == nil && spec.ScriptsOf(s)["x.star"] != files["x.star"] {
			t.Errorf("%d bytes: got %v, want %s", size, err, want)
		}
	}
}
