package templated

import (
	"fmt"
	"strings"
	"text/template"

	"github.com/granary-dev/granary/client/cloudevents"
)

const (
	// trialRenderings is the number of texts that Try renders to find mistakes before a run.
	trialRenderings = 1000
	// trialBytes ends the trial of a template with large texts early.
	trialBytes = 16 << 20
)

// Template is a text/template with the generators. It is not safe for concurrent use.
type Template struct {
	template *template.Template
	values   generators
	seed     uint64
	rendered limitedBuffer
}

// Parse returns a template. The name appears in errors; run is the value of the function run.
func Parse(name, text, run string, seed uint64) (*Template, error) {
	t := &Template{values: newGenerators(run, seed), seed: seed}
	var err error
	t.template, err = template.New(name).Option("missingkey=error").Funcs(t.values.funcs()).Parse(text)
	if err != nil && strings.HasSuffix(err.Error(), "not defined") {
		return nil, fmt.Errorf("%w; the generators are %s", err, t.values.names())
	}
	return t, err
}

// Render returns the next text, which is valid until the next call.
func (t *Template) Render() ([]byte, error) {
	t.values.seq++
	t.rendered = t.rendered[:0]
	err := t.template.Execute(&t.rendered, map[string]any{})
	return t.rendered, err
}

// Try repeats a check that renders one text, and then rewinds the generators.
func (t *Template) Try(check func() error) error {
	for size := 0; t.values.seq < trialRenderings && size < trialBytes; size += len(t.rendered) {
		err := check()
		if err != nil {
			return err
		}
	}
	t.values = newGenerators(t.values.run, t.seed)
	return nil
}

// limitedBuffer stops a template that renders more than an event can hold.
type limitedBuffer []byte

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(*b)+len(p) > cloudevents.MaxLine {
		return 0, fmt.Errorf("the template renders more than %d bytes per event", cloudevents.MaxLine)
	}
	*b = append(*b, p...)
	return len(p), nil
}
