package script_test

import (
	"strings"
	"testing"
	"time"

	starjson "go.starlark.net/lib/json"
	"go.starlark.net/starlark"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/script"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

func TestModules(t *testing.T) {
	local := time.Local
	t.Cleanup(func() { time.Local = local })
	time.Local = time.FixedZone("EST", -5*3600)
	const summer = `time.time(year = 2030, month = 7, day = 1, hour = 9, location = "Europe/Berlin")`
	for expression, want := range map[string]string{
		`json.encode(ctx.state)`:                                    `"{\"d\":{\"a\":[1,2.5]}}"`,
		`json.encode_indent(ctx.state["d"]["a"], indent = " ")`:     `"[\n 1,\n 2.5\n]"`,
		`json.decode(json.encode("\x7f\\x7f")) == "\x7f\\x7f"`:      `true`,
		`json.decode('{"b": 1, "a": [null, 1e2], "b": 2}').items()`: `[["b",2],["a",[null,100.0]]]`,
		`json.decode("{", 5)`:                                       `5`,
		`json.decode("{")`:                                          "a.star:2: json.decode: unexpected end",

		`json.loads("1")`: "a.star:2: module has no .loads field or method; use json.decode",

		`[math.floor(ctx.state["d"]["a"][1]), math.round(2.5), math.mod(7, 4), math.sqrt(4)]`: `[2,3.0,3.0,2.0]`,

		`str(time.now())`:             `"1970-01-01 00:01:40 +0000 UTC"`,
		`time.from_timestamp(0).hour`: `0`,
		`(time.now() + 2 * time.hour).in_location("Asia/Kolkata").format("15:04")`: `"07:31"`,
		`time.parse_time("2030-01-01T00:00:00-05:00").format("MST")`:               `"-0500"`,

		`time.parse_time("2030-07-01 9", "2006-01-02 15", "Europe/Berlin") == ` + summer: `true`,

		summer + `.in_location("UTC").hour`:                                        `7`,
		`time.parse_duration("90m").hours`:                                         `1.5`,
		`[time.is_valid_timezone(z) for z in ["Local", "+02:00", "Europe/Paris"]]`: `[false,true,true]`,

		`time.now().in_location("Local")`:             `a.star:2: in_location: for parameter 1: the time zone "Local"`,
		`getattr(time.now(), "in_location")("Local")`: `a.star:2: in_location: for parameter 1: the time zone`,
		`ctx.state.update(t = time.now())`:            "a.star:2: update: JSON has no time.time",
	} {
		if result, _ := runBody(t, "return "+expression, `{"d":{"a":[1,2.5]}}`); !strings.HasPrefix(result.Text, want) {
			t.Errorf("%s: got %s, want %s", expression, result.Text, want)
		}
	}
	_, err := script.Compile("a.star", "X = time.now()")
	if err == nil || !strings.Contains(err.Error(), "call it in a function") {
		t.Errorf("at the top level: %v", err)
	}
}

func TestVariablesHideTheModules(t *testing.T) {
	p := must(script.Compile("a.star", "json = 1\ndef f(ctx, time = 2):\n  math = 3\n  return [json, time, math]\n"))
	if result, _ := run(t, p, "{}"); result.Text != "[1,2,3]" {
		t.Errorf("got %s", result.Text)
	}
}

// FuzzDecode compares json.decode with the library's.
func FuzzDecode(f *testing.F) {
	f.Add(` {"b": [1, -0, 2.5e3, true, null], "a": "\u00e9\n", "b": {}} `)
	p := must(script.Compile("a.star", "def f(ctx, text):\n  return str(json.decode(text))\n"))
	f.Fuzz(func(t *testing.T, text string) {
		turn := turnOn(nil)
		turn.Args.Children = []*pb.Node{{Name: "text", Json: document.Quote(text)}}
		got := p.Run(turn)
		if got.Status != pb.Status_STATUS_UNSPECIFIED || strings.ToValidUTF8(text, "") != text ||
			strings.Contains(strings.ToLower(text), `\ud`) {
			return
		}
		want, err := starlark.Call(&starlark.Thread{}, starjson.Module.Members["decode"],
			starlark.Tuple{starlark.String(text)}, nil)
		if err != nil {
			t.Fatalf("got %s, want %v", got.Text, err)
		}
		if _, isString := want.(starlark.String); !isString && got.Text != document.Quote(want.String()) {
			t.Errorf("got %s, want %s", got.Text, want)
		}
	})
}
