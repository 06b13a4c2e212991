package fraud

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/reflect/protoreflect"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// WritePolicy writes YAML that ReadPolicy accepts. Empty lists are included, as a template.
func WritePolicy(w io.Writer, active *fraudv1.ActivePolicy) error {
	return writePolicy(w, active.GetPolicy(), fmt.Sprintf("policy version %d", active.GetVersion()))
}

func writePolicy(w io.Writer, p *fraudv1.Policy, comment string) error {
	root := messageNode(p.ProtoReflect())
	root.HeadComment = comment
	encoder := yaml.NewEncoder(w)
	encoder.SetIndent(2)
	return errors.Join(encoder.Encode(root), encoder.Close())
}

// Words spells an outcome or reason for people: REASON_NEW_MERCHANT is "new merchant".
func Words(value fmt.Stringer) string {
	_, name, _ := strings.Cut(value.String(), "_")
	return strings.ToLower(strings.ReplaceAll(cmp.Or(name, value.String()), "_", " "))
}

func messageNode(m protoreflect.Message) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		if field := fields.Get(i); m.Has(field) || field.IsList() {
			n.Content = append(n.Content, valueNode(field.TextName()), valueNode(m.Get(field).Interface()))
		}
	}
	return n
}

func valueNode(value any) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch v := value.(type) {
	case protoreflect.Message:
		return messageNode(v)
	case protoreflect.List:
		n.Kind = yaml.SequenceNode
		for i := range v.Len() {
			n.Content = append(n.Content, valueNode(v.Get(i).Interface()))
		}
	case protoreflect.EnumNumber:
		n.Value = Words(accountv1.Outcome(v))
	case string:
		n.SetString(v)
		if strings.ContainsFunc(v, unicode.IsControl) {
			n.Style = yaml.DoubleQuotedStyle
		}
	default:
		n.Value = fmt.Sprint(v)
	}
	return n
}
