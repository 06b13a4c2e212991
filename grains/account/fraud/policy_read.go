package fraud

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/internal/yamlfile"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// ReadPolicy parses and validates a policy in YAML or JSON. It walks the syntax tree itself, so that errors have
// positions and an unquoted key such as 007 keeps its spelling.
func ReadPolicy(r io.Reader) (*fraudv1.Policy, error) {
	text, err := readPolicyText(r)
	if err != nil {
		return nil, err
	}
	policy, err := readPolicy(text)
	return policy, spelling.WithInvisible(err, text)
}

func readPolicy(text string) (*fraudv1.Policy, error) {
	root, err := yamlfile.Parse(text)
	if err != nil {
		return nil, withSyntaxHint(err, text)
	} else if root == nil {
		return nil, errors.New("the policy is empty; write {} to restore the defaults")
	}
	if err := rule.CheckTotal(conditionsOf(root)); err != nil { // before readMessage compiles them
		return nil, err
	}
	policy := &fraudv1.Policy{Rules: DefaultRules()}
	if err := readMessage(root, policy.ProtoReflect()); err != nil {
		return nil, err
	}
	if _, err := CompletePolicy(policy); err != nil {
		return nil, err
	}
	return policy, nil
}

func conditionsOf(root *yaml.Node) (conditions []string) {
	var policy struct{ Rules []struct{ When string } }
	_ = root.Decode(&policy) // readMessage reports the faults
	for _, r := range policy.Rules {
		conditions = append(conditions, r.When)
	}
	return conditions
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d, column %d: %w", n.Line, n.Column, fmt.Errorf(format, args...))
}

func readMessage(n *yaml.Node, m protoreflect.Message) error {
	fields := m.Descriptor().Fields()
	if n.Kind != yaml.MappingNode {
		return errorAt(n, "want a mapping with the keys %s", fieldNames(fields))
	}
	seen := map[protoreflect.FieldNumber]bool{}
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i]
		field := cmp.Or(fields.ByTextName(key.Value), fields.ByJSONName(key.Value))
		switch {
		case field == nil:
			return errorAt(key, "unknown key %.64q; want one of %s", key.Value, fieldNames(fields))
		case seen[field.Number()]:
			return errorAt(key, "%s appears twice", key.Value)
		}
		seen[field.Number()] = true
		m.Clear(field) // replaces the default
		if err := readField(n.Content[i+1], m, field); err != nil {
			return err
		}
	}
	return nil
}

func fieldNames(fields protoreflect.FieldDescriptors) string {
	var names []string
	for i := range fields.Len() {
		names = append(names, fields.Get(i).TextName())
	}
	return strings.Join(names, ", ")
}

func readField(n *yaml.Node, m protoreflect.Message, field protoreflect.FieldDescriptor) error {
	switch n = cmp.Or(n.Alias, n); {
	case n.Tag == "!!null":
		return nil
	case !field.IsList():
		value, err := readScalar(n, field)
		if err == nil {
			m.Set(field, value)
		}
		return err
	case n.Kind != yaml.SequenceNode:
		return errorAt(n, "%s must be a list", field.Name())
	}
	list := m.Mutable(field).List()
	for _, item := range n.Content {
		var err error
		value := list.NewElement()
		if field.Message() != nil {
			err = readMessage(item, value.Message())
		} else {
			value, err = readScalar(cmp.Or(item.Alias, item), field)
		}
		if err != nil {
			return err
		}
		list.Append(value)
	}
	return nil
}

// notAComment matches a comment that is probably the rest of a value, as in STORE #12.
var notAComment = regexp.MustCompile(`^#([^\s#]|\s*\d+\s*$)`)

func mayBeCut(n *yaml.Node) bool { return n.Style == 0 && notAComment.MatchString(n.LineComment) }

func readScalar(n *yaml.Node, field protoreflect.FieldDescriptor) (protoreflect.Value, error) {
	want := "a single value, in quotes if it starts with !, [ or {"
	switch kind := field.Kind(); {
	case n.Kind != yaml.ScalarNode || n.Style&yaml.TaggedStyle != 0:
	case field.Name() == "when":
		if err := rule.CheckNesting(n.Value); err != nil {
			return protoreflect.Value{}, errorAt(n, "%w", err)
		}
		if _, err := Rules.Compile(n.Value); err != nil {
			if mayBeCut(n) {
				err = fmt.Errorf("%w; # starts a comment, so put the whole condition in single quotes", err)
			}
			return protoreflect.Value{}, errorAt(n, "bad condition, at its %w", err)
		}
		if err := checkMatches(n.Value); err != nil {
			return protoreflect.Value{}, errorAt(n, "%w", err)
		}
		return protoreflect.ValueOfString(n.Value), nil
	case kind == protoreflect.StringKind && mayBeCut(n):
		return protoreflect.Value{}, errorAt(n, "%.64q is a comment, so the value would be %.64q; put the value in quotes, "+
			"with that text if it belongs to it", n.LineComment, n.Value)
	case kind == protoreflect.StringKind:
		return protoreflect.ValueOfString(n.Value), nil
	case kind == protoreflect.DoubleKind:
		if f, err := strconv.ParseFloat(n.Value, 64); err == nil && f > 0 && f <= 1 {
			return protoreflect.ValueOfFloat64(f), nil
		}
		want = "a probability above 0 and at most 1"
	case kind == protoreflect.Uint32Kind:
		if u, err := strconv.ParseUint(strings.TrimSuffix(n.Value, ".0"), 10, 32); err == nil {
			return protoreflect.ValueOfUint32(uint32(u)), nil
		}
		want = "a whole number, 0 or more"
	case kind == protoreflect.EnumKind:
		if o := accountv1.Outcome_value["OUTCOME_"+strings.TrimPrefix(strings.ToUpper(n.Value), "OUTCOME_")]; o != 0 {
			return protoreflect.ValueOfEnum(protoreflect.EnumNumber(o)), nil
		}
		want = "approve, review or decline"
	}
	return protoreflect.Value{}, errorAt(n, "%s: want %s", field.Name(), want)
}
