package spec

import (
	"sync"

	"cel.dev/cel-go/cel"
	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
)

var sourceLanguage = rule.NewUntyped(cel.Variable("body", cel.DynType), cel.Variable("item", cel.DynType))

// SourceFilter is the compiled where of a source. Its zero value selects every item.
type SourceFilter struct{ program cel.Program }

// NewSourceFilter takes a condition, or "".
func NewSourceFilter(where string) (SourceFilter, error) {
	program, err := sourceLanguage.Compile(where, cel.BoolType)
	return SourceFilter{program}, err
}

// Within returns the test for the items of a delivery. If they have no envelope, each is a body of its own.
func (f SourceFilter) Within(envelope string) func(item string) (bool, error) {
	if f.program == nil {
		return func(string) (bool, error) { return true, nil }
	}
	body := lazyJSON(envelope)
	return func(item string) (bool, error) {
		variables := map[string]any{"body": body, "item": lazyJSON(item)}
		if envelope == "" {
			variables["body"] = variables["item"]
		}
		return rule.EvaluateUntyped[bool](f.program, variables)
	}
}

// lazyJSON returns a variable that CEL decodes on its first use.
func lazyJSON(text string) func() any {
	return sync.OnceValue(func() any { return rule.ParseJSON([]byte(text)) })
}

func (p *parser) sourceFilter(n *yaml.Node) string {
	text := p.expression(n, "where")
	err := rule.CheckUntypedDepth(text)
	if err == nil {
		_, err = NewSourceFilter(text)
	}
	if err != nil {
		p.fail(n, "%v; a source's where is a condition on body and item, such as body.livemode", err)
	}
	return text
}
