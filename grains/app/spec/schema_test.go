package spec_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/app/schema"
	"github.com/granary-dev/granary/grains/app/spec"
)

const everyKey = "testdata/every-key.yaml"

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	noError(t, err)
	return string(text)
}

// compileSchema also validates the schema against that of its draft.
func compileSchema(t *testing.T) *jsonschema.Schema {
	t.Helper()
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(schema.JSON()))
	noError(t, err)
	compiler := jsonschema.NewCompiler()
	noError(t, compiler.AddResource("urn:app", document))
	compiled, err := compiler.Compile("urn:app")
	noError(t, err)
	return compiled
}

func yamlRoot(t *testing.T, source string) *yaml.Node {
	t.Helper()
	var document yaml.Node
	noError(t, yaml.Unmarshal([]byte(source), &document))
	return document.Content[0]
}

// jsonValue returns a node as editors see it: with text for keys and times.
func jsonValue(n *yaml.Node) any {
	switch n.Kind {
	case yaml.AliasNode:
		return jsonValue(n.Alias)
	case yaml.MappingNode:
		object := map[string]any{}
		for pair := range slices.Chunk(n.Content, 2) {
			object[pair[0].Value] = jsonValue(pair[1])
		}
		return object
	case yaml.SequenceNode:
		list := []any{}
		for _, item := range n.Content {
			list = append(list, jsonValue(item))
		}
		return list
	default:
		var value any
		err := n.Decode(&value)
		if err != nil || n.Tag == "!!timestamp" {
			return n.Value
		}
		return value
	}
}

func parseWithTests(source string) error {
	s, _, err := parse(source)
	if err != nil {
		return err
	}
	_, err = spec.Examples(source, s)
	return err
}

// walkFile visits each node of a valid file with the schemas that apply to it.
func walkFile(n *yaml.Node, s *jsonschema.Schema, visit func(*yaml.Node, *jsonschema.Schema)) {
	visit(n, s)
	for _, choice := range s.AnyOf {
		if choice.Validate(jsonValue(n)) == nil {
			walkFile(n, choice, visit)
		}
	}
	for i, child := range n.Content {
		inner, _ := s.Items.(*jsonschema.Schema)
		switch {
		case n.Kind != yaml.MappingNode || i%2 == 0:
		case s.Properties != nil:
			inner = s.Properties[n.Content[i-1].Value]
		default:
			inner, _ = s.AdditionalProperties.(*jsonschema.Schema)
		}
		if inner != nil {
			walkFile(child, inner, visit)
		}
	}
}

// schemaKeys returns the schema of every key at any depth.
func schemaKeys(s *jsonschema.Schema) []*jsonschema.Schema {
	all := slices.Collect(maps.Values(s.Properties))
	children := slices.Concat(all, s.AnyOf)
	for _, child := range []any{s.Items, s.AdditionalProperties} {
		if child, ok := child.(*jsonschema.Schema); ok {
			children = append(children, child)
		}
	}
	for _, child := range children {
		all = append(all, schemaKeys(child)...)
	}
	return all
}

func position(n *yaml.Node) string { return fmt.Sprintf("%s:%d:%d", everyKey, n.Line, n.Column) }

// parserKeys returns the keys that the parser accepts at each position. The source must reach all code that reads keys.
func parserKeys(t *testing.T, source string) map[string][]string {
	accepted, callers := map[string][]string{}, map[string]bool{}
	*spec.TestHookOptions = func(n *yaml.Node, known []string) {
		if n != nil {
			accepted[position(n)] = slices.Sorted(slices.Values(known))
			_, path, line, _ := runtime.Caller(2)
			callers[fmt.Sprint(filepath.Base(path), line)] = true
		}
	}
	defer func() { *spec.TestHookOptions = nil }()
	noError(t, parseWithTests(source))

	paths, _ := filepath.Glob("*.go")
	call := regexp.MustCompile(`\.options\(`)
	for _, path := range paths {
		for i, line := range strings.Split(readText(t, path), "\n") {
			if call.MatchString(line) && !callers[fmt.Sprint(path, i+1)] {
				t.Errorf("%s:%d reads a mapping that %s lacks", path, i+1, everyKey)
			}
		}
	}
	for action := range spec.StepKeys {
		if !strings.Contains(source, "- {"+string(action)+":") {
			t.Errorf("%s lacks the step %s", everyKey, action)
		}
	}
	return accepted
}

func TestSchemaHasTheParsersKeys(t *testing.T) {
	s, source := compileSchema(t), readText(t, everyKey)
	root := yamlRoot(t, source)
	noError(t, s.Validate(jsonValue(root)))
	accepted := parserKeys(t, source)
	used := map[*jsonschema.Schema]bool{}
	walkFile(root, s, func(n *yaml.Node, s *jsonschema.Schema) {
		used[s] = true
		if s.AdditionalProperties != any(false) {
			return
		}
		at, described := position(n), slices.Sorted(maps.Keys(s.Properties))
		if !slices.Equal(described, accepted[at]) {
			t.Errorf("%s: the schema has %v, but the parser accepts %v", at, described, accepted[at])
		}
		delete(accepted, at)
	})
	for at, keys := range accepted {
		t.Errorf("%s: the schema allows any key, but the parser accepts %v", at, keys)
	}
	for _, key := range schemaKeys(s) {
		if !used[key] {
			t.Errorf("%s lacks %s", everyKey, key.Location)
		}
		if key.Description == "" {
			t.Errorf("%s has no description", key.Location)
		}
	}
}

func TestSchemaHasTheParsersTypes(t *testing.T) {
	list := compileSchema(t).Properties["lists"].AdditionalProperties.(*jsonschema.Schema)
	column := list.Properties["columns"].AdditionalProperties.(*jsonschema.Schema)
	got := fmt.Sprint(column.Enum.Values, list.Properties["type"].Enum.Values)
	if want := fmt.Sprint(spec.TypeNames, spec.ListTypes); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSchemaHasTheParsersRanges(t *testing.T) {
	root := yamlRoot(t, readText(t, everyKey))
	walkFile(root, compileSchema(t), func(n *yaml.Node, s *jsonschema.Schema) {
		if s.Maximum == nil {
			return
		}
		valid := *n
		n.SetString("many")
		source, err := yaml.Marshal(root)
		noError(t, err)
		*n = valid
		low, _ := s.Minimum.Float64()
		high, _ := s.Maximum.Float64()
		got, want := fmt.Sprint(parseWithTests(string(source))), fmt.Sprintf("from %v to %v;", low, high)
		if !strings.Contains(got, want) {
			t.Errorf("%s: the schema allows %s the parser reports %s", position(n), want, got)
		}
	})
}

func TestSchemaAcceptsExamplesAndDocs(t *testing.T) {
	s := compileSchema(t)
	// An app ends with its file, code block or here-document.
	app := regexp.MustCompile("(?ms)^(app: .*?)(^```|^[A-Z]+$|\\z)")
	for _, pattern := range []string{"examples/apps/*/app.yaml", "examples/apps/*.yaml", "README.md", "docs/*/*.md",
		"test/compat/testdata/*.yaml"} {
		paths, _ := filepath.Glob("../../../" + pattern)
		found := 0
		for _, path := range paths {
			for _, match := range app.FindAllStringSubmatch(readText(t, path), -1) {
				found++
				if err := s.Validate(jsonValue(yamlRoot(t, match[1]))); err != nil {
					t.Errorf("%s: %v", path, err)
				}
			}
		}
		if found == 0 {
			t.Errorf("no app in %s", pattern)
		}
	}
}

func TestSchemaAcceptsTheParsersScripts(t *testing.T) {
	s := compileSchema(t)
	for _, path := range []string{"testdata/parse.txt", "testdata/keys.txt", "testdata/warnings.txt"} {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			_, _, err := parse(sourceOf(d))
			if err != nil {
				return d.Expected
			}
			if err := s.Validate(jsonValue(yamlRoot(t, sourceOf(d)))); err != nil {
				t.Errorf("%s: %v", d.Pos, err)
			}
			return d.Expected
		})
	}
}

func TestSchemaRefusesMistakes(t *testing.T) {
	s, source := compileSchema(t), readText(t, everyKey)
	for _, c := range []struct{ right, wrong string }{
		{"app: all", "app: My App"},
		{"app: all", ""},
		{"edition: 2", "edition: 3"},
		{"entities:", "entites:"},
		{"cents: int", "cents: integer"},
		{"payee: string", "payee: [string, int]"},
		{"type: bool, ", ""},
		{"required: true", "required: yes"},
		{"store: declared", "store: none"},
		{"owner: card", "owner:"},
		{"otherwise: false", "otherwise: true"},
		{"key: visitor, ", ""},
		{"ttl: 90d", "ttl: 90"},
		{"ttl: 90d", "ttl: 2w"},
		{"over: [10m, 1.5h]", "over: []"},
		{"over:", "window:"},
		{"payees:", "all-payees:"},
		{"sum: payment.cents", "over: 1d"},
		{"sum: payment.cents", "sum: payment.cents, count: payment"},
		{", q: 0.9", ""},
		{"q: 0.9", "q: 90"},
		{"by: visitor, ", ""},
		{"file: named", "file: named, learn: fraud"},
		{", then: decline", ""},
		{"when: large", "when: max(cents, 5) > 9"},
		{"points: 5", "points: 5, then: decline"},
		{"item.also:", "curent:"},
		{"order: ascending", "order: asc"},
		{"flat: 0.1", "flat: 10%"},
		{"block: card, key: 42", "block: card"},
		{"outcome: approve", "items: []"},
	} {
		mistaken := strings.Replace(source, c.right, c.wrong, 1)
		if s.Validate(jsonValue(yamlRoot(t, mistaken))) == nil {
			t.Errorf("the schema accepts %q in place of %q", c.wrong, c.right)
		}
		if parseWithTests(mistaken) == nil {
			t.Errorf("the parser accepts %q in place of %q", c.wrong, c.right)
		}
	}
}
