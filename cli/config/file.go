package config

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/charset"
	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/internal/yamlfile"
)

const maxFile = 1 << 20

// file returns the file's values by key. koanf's YAML parser would lose their lines, and turn the name 007 into 7.
func (l *loader) file() map[string]any {
	values := map[string]any{}
	if l.File == "" {
		return values
	}
	text, err := readFile(l.File)
	if err != nil {
		l.problems.add(Origin(l.File), "", "%v", err)
		return values
	}
	root, err := yamlfile.Parse(text)
	if e, failed := errors.AsType[*yamlfile.Error](err); failed {
		l.problems.add(l.line(e.Line), "", "%s", e.Message)
	} else if root != nil {
		l.section(root, "", values)
	}
	if c, found := spelling.FindInvisible(text, 0); found && len(l.problems) > 0 {
		l.problems.add(l.line(c.Line), "", "the line has %v", c)
	}
	return values
}

// readFile reads a small text. Its error leaves out the path.
func readFile(path string) (string, error) {
	var text []byte
	f, err := os.Open(path)
	if err == nil {
		defer f.Close()
		text, err = charset.ReadAll(f, maxFile)
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return "", e.Err
	} else if len(text) > maxFile {
		return "", fmt.Errorf("the file is larger than %d bytes", maxFile)
	}
	return string(text), err
}

func (l *loader) line(n int) Origin { return Origin(fmt.Sprintf("%s:%d", l.File, n)) }

// section adds the values of a mapping. The prefix is empty, or the section's name and a dot.
func (l *loader) section(n *yaml.Node, prefix string, values map[string]any) {
	section := strings.TrimSuffix(prefix, ".")
	if n.Kind != yaml.MappingNode && n.Tag != "!!null" {
		l.problems.add(l.line(n.Line), section, "want a mapping of keys to values, as in docs/granary.yaml")
		return
	}
	entries, err := yamlfile.Mapping(n)
	if e, failed := errors.AsType[*yamlfile.Error](err); failed {
		l.problems.add(l.line(e.Line), section, "%s", e.Message)
	}
	for _, entry := range entries {
		name, where := prefix+entry.Key, l.line(entry.Line)
		switch first, twice := values[name].(written); {
		case slices.Contains(l.sections, name):
			l.section(entry.Value, name+".", values)
		case twice: // as a dotted key and in its section
			l.problems.add(where, name, "duplicate key, first set at %s", first.Origin)
		case l.known(name, where):
			text, err := textOf(entry.Value, l.keys[name])
			if err != nil {
				l.problems.add(where, name, "%v", err)
			} else {
				values[name] = written{text, where}
			}
		}
	}
}

// textOf returns a value as a flag would have it.
func textOf(n *yaml.Node, key Key) (string, error) {
	_, isList := key.Value.(value[[]string])
	switch {
	case isList && n.Kind == yaml.SequenceNode:
		var items []string
		if n.Decode(&items) != nil || len(items) != len(n.Content) { // it skips an empty item
			return "", errors.New("want a list of single values")
		}
		return strings.Join(items, ","), nil
	case n.Kind != yaml.ScalarNode:
		return "", fmt.Errorf("want a single value (%s)", key.Value.Type())
	case n.Tag == "!!null":
		return "", errors.New("missing value; omit the key to use the default")
	case key.Value.Type() == "number":
		return decimal(n), nil
	}
	return n.Value, nil
}

// decimal returns a whole YAML number such as 0x10, 10_000 or 1e+06 in decimal digits, and any other scalar unchanged.
// A leading zero does not mean octal, as in YAML 1.2.
func decimal(n *yaml.Node) string {
	if i, err := strconv.ParseInt(strings.ReplaceAll(n.Value, "_", ""), 10, 64); err == nil {
		return strconv.FormatInt(i, 10)
	}
	var f float64
	if n.Decode(&f) != nil || f != math.Trunc(f) || math.Abs(f) >= 1<<53 {
		return n.Value
	}
	return strconv.FormatInt(int64(f), 10)
}
