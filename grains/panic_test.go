package grains_test

import (
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
)

// here returns the place of its call.
func here() string {
	_, _, line, _ := runtime.Caller(1)
	return fmt.Sprint("panic_test.go:", line)
}

func recurse(depth int) {
	if depth == 0 {
		panic("deep")
	}
	recurse(depth - 1)
}

func TestPanicNamesItsPlace(t *testing.T) {
	type text = *wrapperspb.StringValue
	var place string
	var tags map[string]string
	mark := func(at string) string {
		place = at
		return at
	}
	// HERE stands for the line of the fault.
	for _, c := range []struct {
		want  string
		fault func(*grains.Turn)
	}{
		{`HERE`, func(*grains.Turn) { panic(mark(here())) }},
		{`HERE`, func(*grains.Turn) { tags[mark(here())] = "" }},
		{`HERE`, func(turn *grains.Turn) { turn.Send(mark(here()), nil) }},
		{`strings.go:\d+ from HERE`, func(*grains.Turn) { _ = strings.Repeat(mark(here()), len(tags)-1) }},
		{`(\S+ from ){2}\.\.\. from HERE`, func(*grains.Turn) { recurse(100 * len(mark(here()))) }},
	} {
		kind := grains.Kind[text]{Name: "note", Version: 1,
			Handlers: grains.Handlers[text]{
				grains.On(func(turn *grains.Turn, _, _ text) error { c.fault(turn); return nil }),
				grains.Query(func(_ *grains.View, s, _ text) (text, error) { c.fault(nil); return s, nil }),
			},
			Serve: func(*grains.Served, text, []byte) ([]byte, error) { c.fault(nil); return nil, nil },
		}.MustDefine()
		state := kind.NewState()
		turnErr := new(grains.Runner).Run(kind.Events()[0], grains.Input{}, state, state).Err
		_, queryErr := kind.Queries()[0].Ask(&grains.View{}, state, state)
		_, serveErr := kind.Serve(&grains.Served{}, state, nil)

		pattern := "^" + strings.Replace(c.want, "HERE", place, 1) + ` from panic_test.go:\d+: the handler panicked: `
		for _, err := range []error{turnErr, queryErr, serveErr} {
			var p *grains.Panicked
			if !errors.As(err, &p) || !regexp.MustCompile(pattern).MatchString(err.Error()) {
				t.Fatalf("got %v, want %s", err, pattern)
			}
			if !strings.Contains(p.Stack, "TestPanicNamesItsPlace") || strings.Count(p.Stack, "\n") > 32 {
				t.Errorf("%s: the stack is\n%s", c.want, p.Stack)
			}
		}
	}
}
