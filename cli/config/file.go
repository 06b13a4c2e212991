package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/cli/nearest"
	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/internal/yamlsize"
)

// maxFile is the most bytes that a file has. What is larger is something else.
const maxFile = 1 << 20

// maxProblems ends the reading of a file that is probably not a configuration.
const maxProblems = 20

// reader walks through a file.
type reader struct {
	path     string
	known    []string // names of all keys, with those of limits
	layer    *layer
	problems *Problems
	lines    map[string]int // of keys that were read
}

// file is the layer of the file.
func (s *Sources) file(problems *Problems) *layer {
	r := &reader{path: s.File, layer: newLayer(), problems: problems, lines: map[string]int{}}
	if s.File == "" {
		return r.layer
	}
	for _, k := range Keys() {
		if k.Name != keyLimits {
			r.known = append(r.known, k.Name)
		}
	}
	for _, l := range s.Limits {
		r.known = append(r.known, keyLimits+"."+l.Name)
	}
	b, err := readFile(s.File)
	if err != nil {
		*problems = append(*problems, Problem{Where: Origin(s.File), What: err.Error()})
		return r.layer
	}
	defer func(before int) {
		if len(*problems) > before {
			r.invisible(b)
		}
	}(len(*problems))
	var root, more yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(b))
	switch err := d.Decode(&root); {
	case errors.Is(err, io.EOF): // nothing in it
		return r.layer
	case err != nil:
		r.malformed(err)
		return r.layer
	}
	for err := d.Decode(&more); !errors.Is(err, io.EOF); err = d.Decode(&more) {
		if err != nil || more.Content[0].Tag != "!!null" { // a trailing --- starts an empty document
			r.wrong(&more, "", "the file must contain a single YAML document")
			return r.layer
		}
	}
	if err := yamlsize.Check(&root); err != nil {
		r.problems.add(Origin(s.File), "", "%v", err)
		return r.layer
	}
	r.section(root.Content[0], "")
	return r.layer
}

// readFile reads a file that may not be large.
func readFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	var of *os.PathError
	if errors.As(err, &of) {
		return nil, of.Err // the path is said elsewhere
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if errors.As(err, &of) {
		return nil, of.Err
	}
	if err == nil && len(b) > maxFile {
		err = fmt.Errorf("the file is larger than %d bytes", maxFile)
	}
	return b, err
}

// invisible points to white space that looks right in an editor and may explain why a file was refused.
func (r *reader) invisible(file []byte) {
	if c, found := spelling.FindInvisible(string(file), 0); found {
		r.wrong(&yaml.Node{Line: c.Line}, "", "the line has %v", c)
	}
}

var yamlLine = regexp.MustCompile(`^yaml: (?:line (\d+): )?`)

// malformed tells that the file is not YAML.
func (r *reader) malformed(err error) {
	where, text := r.path, err.Error()
	if m := yamlLine.FindStringSubmatch(text); m != nil {
		text = text[len(m[0]):]
		if m[1] != "" {
			where += ":" + m[1]
		}
	}
	r.problems.add(Origin(where), "", "invalid YAML: %s", text)
}

func (r *reader) at(n *yaml.Node) Origin { return Origin(fmt.Sprintf("%s:%d", r.path, max(n.Line, 1))) }

func (r *reader) wrong(n *yaml.Node, key, format string, args ...any) {
	r.problems.add(r.at(n), key, format, args...)
}

func (r *reader) gaveUp() bool { return len(*r.problems) >= maxProblems }

// section reads a mapping. prefix is its name with a dot behind it, or nothing for the whole.
func (r *reader) section(n *yaml.Node, prefix string) {
	n = pointedAt(n)
	name := strings.TrimSuffix(prefix, ".")
	switch {
	case n.Kind == yaml.ScalarNode && n.Tag == "!!null": // all of it is a comment
		return
	case n.Kind != yaml.MappingNode && name == "":
		r.wrong(n, "", "want a mapping of keys to values, as in docs/granary.yaml")
		return
	case n.Kind != yaml.MappingNode:
		r.wrong(n, name, "want a mapping with the keys %s", strings.Join(r.below(prefix), ", "))
		return
	}
	r.mapping(n, prefix, map[*yaml.Node]bool{})
}

// mapping reads the pairs of a mapping, then those that it merges with <<. A merged key yields to one read earlier.
func (r *reader) mapping(n *yaml.Node, prefix string, visited map[*yaml.Node]bool) {
	merged := len(visited) > 0
	visited[n] = true
	var sources []*yaml.Node
	for i := 0; i+1 < len(n.Content) && !r.gaveUp(); i += 2 {
		key, value := n.Content[i], pointedAt(n.Content[i+1])
		switch _, set := r.lines[prefix+key.Value]; {
		case key.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
			sources = append(sources, value.Content...)
		case key.Tag == "!!merge":
			sources = append(sources, value)
		case !merged || !set:
			r.pair(key, value, prefix)
		}
	}
	for _, source := range sources {
		if r.gaveUp() {
			break
		}
		if source = pointedAt(source); source.Kind != yaml.MappingNode {
			r.wrong(source, prefix+"<<", "want a mapping, or a list of mappings")
		} else if !visited[source] {
			r.mapping(source, prefix, visited)
		}
	}
}

// pair reads a key and what stands behind it.
func (r *reader) pair(key, value *yaml.Node, prefix string) {
	name := prefix + key.Value
	if before, twice := r.lines[name]; twice {
		r.wrong(key, name, "duplicate key, first set on line %d", before)
		return
	}
	r.lines[name] = key.Line
	switch {
	case key.Kind == yaml.ScalarNode && key.Value != "" && !strings.Contains(key.Value, ".") && slices.Contains(r.known, name):
		r.value(name, key, value)
	case key.Kind == yaml.ScalarNode && key.Value != "" && len(r.below(name+".")) > 0:
		r.section(value, name+".")
	default:
		r.unknown(key, name, prefix)
	}
}

// unknown tells what was probably meant.
func (r *reader) unknown(key *yaml.Node, name, prefix string) {
	if slices.Contains(r.known, name) {
		section, last, _ := strings.Cut(name, ".")
		r.wrong(key, name, "dotted keys are not supported; write %q, then %q indented on the next line", section+":",
			last+":")
		return
	}
	near := nearest.Name(key.Value, r.below(prefix))
	if near != "" {
		near = prefix + near
	} else {
		near = r.elsewhere(key.Value, name)
	}
	if near != "" {
		r.wrong(key, name, "unknown key; did you mean %s?", near)
		return
	}
	r.wrong(key, name, "unknown key; valid keys: %s", strings.Join(r.below(prefix), ", "))
}

// elsewhere finds a key of another section whose last word, or whose whole name with other dots, was meant.
func (r *reader) elsewhere(word, name string) string {
	var last []string
	for _, k := range r.known {
		last = append(last, k[strings.LastIndex(k, ".")+1:])
	}
	if near := nearest.Name(word, last); near != "" {
		return r.known[slices.Index(last, near)]
	}
	return nearest.Name(name, r.known)
}

// below are the words that may stand in a section.
func (r *reader) below(prefix string) (words []string) {
	for _, k := range r.known {
		rest, ok := strings.CutPrefix(k, prefix)
		if !ok {
			continue
		}
		word, _, _ := strings.Cut(rest, ".")
		if !slices.Contains(words, word) {
			words = append(words, word)
		}
	}
	return words
}

// value reads the value of a key, and tries it, so that the error has its line.
func (r *reader) value(name string, key, n *yaml.Node) {
	n = pointedAt(n)
	if n.Kind == yaml.SequenceNode && name == keyJoin {
		list := []string{}
		for _, one := range n.Content {
			if r.gaveUp() {
				break
			}
			one = pointedAt(one)
			if one.Kind != yaml.ScalarNode || one.Tag == "!!null" {
				r.wrong(one, name, "want a list of HOST:PORT")
				continue
			}
			if err := checkAddress(one.Value, true); err != nil {
				r.wrong(one, name, "%q: %v", rejectedValue(one.Value), err)
			}
			list = append(list, one.Value)
		}
		r.layer.put(name, list, r.at(key))
		return
	}
	var c Config
	v := Value(text{new(string)}) // of a limit: those who know it check it
	if i := slices.IndexFunc(Keys(), func(k Key) bool { return k.Name == name }); i >= 0 {
		v = Keys()[i].value(&c)
	}
	switch {
	case name == keyJoin:
		r.wrong(n, name, "want a list: [HOST:PORT, HOST:PORT]")
	case n.Kind != yaml.ScalarNode:
		r.wrong(n, name, "want a single value (%s)", v.Type())
	case n.Tag == "!!null":
		r.wrong(n, name, "missing value; omit the key to use the default")
	default:
		value := n.Value
		if v.Type() == "number" || strings.HasPrefix(name, keyLimits+".") {
			value = decimal(n)
		}
		if err := v.Set(value); err != nil {
			r.wrong(n, name, "%q: %v", rejectedValue(n.Value), err)
		}
		r.layer.put(name, value, r.at(key))
	}
}

// pointedAt follows an alias.
func pointedAt(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}
