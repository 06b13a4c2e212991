package grain

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// labelDelays is the flag --label-delay of an app's file.
type labelDelays dataset.LabelProtocol

func (d *labelDelays) Type() string   { return "delay" }
func (d *labelDelays) String() string { return (*dayDuration)(&d.Delay).String() }

func (d *labelDelays) Set(text string) error {
	label, value, named := strings.Cut(text, "=")
	if !named {
		return (*dayDuration)(&d.Delay).Set(text)
	}
	var delay dayDuration
	err := delay.Set(value)
	if d.Delays == nil {
		d.Delays = map[string]time.Duration{}
	}
	d.Delays[label] = time.Duration(delay)
	return err
}

// checkDelays accepts all labels of the app, because the flag may apply to several files.
func (f *appFile) checkDelays(app *appv1.App) error {
	labels := spec.Names(cmp.Or(app.Pending, app.Active).Spec.Labels)
	for _, name := range slices.Sorted(maps.Keys(f.labels.Delays)) {
		if !slices.Contains(labels, name) {
			return cli.Fail("", "--label-delay: %s", spelling.Unknown("label", name, labels))
		}
	}
	return nil
}
