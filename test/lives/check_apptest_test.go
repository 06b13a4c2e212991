package lives_test

import (
	"strings"

	"github.com/granary-dev/granary/apps/apptest"
	"github.com/granary-dev/granary/grains/app/spec"
	model "github.com/granary-dev/granary/test/lives"
)

// checkAppTest runs the life's events as the tests of its newest file.
func (r *run) checkAppTest() {
	tests := r.model.Tests(r.app(), r.carts, keyCounts)
	file, _, err := spec.CheckWith(r.app().File(), nil, func(_, path string) (string, error) {
		return r.app().Scripts()[path], nil
	})
	succeed(err)
	steps := 0
	for _, e := range must(spec.Examples(tests, file)) {
		for _, d := range must(apptest.Run(r.ctx, file, nil, e)).Differences {
			lines := strings.Split(tests, "\n")[e.Line:d.Line]
			diverge("app test", "%s is %s, but the model has %s, after\n%s", d.Name, d.Got, d.Want, strings.Join(lines, "\n"))
		}
		for _, s := range e.Steps {
			r.counts["app test of "+e.Name] += len(s.Expect)
			steps += min(1, len(s.Expect))
		}
	}
	written := strings.Count(tests, "expect: {") - strings.Count(tests, "expect: {features: {}}")
	r.compare("app test", "the number of steps with expectations", steps, model.Exactly(written))
}
