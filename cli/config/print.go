package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Setting is one value that is in force.
type Setting struct {
	Key, Value string
	Origin     Origin
}

// Settings are all values, in the order of the keys, limits that nobody set included.
func (e *Effective) Settings() (all []Setting) {
	for _, k := range e.keysWith(e.limits) {
		all = append(all, Setting{k.Name, k.Value.String(), e.Origin(k.Name)})
	}
	return all
}

// YAML is the configuration as a file that sets all of it, with the origin of each value behind it.
func (e *Effective) YAML() string { return yamlOf(e.Settings(), true) }

// File returns a file with the values that differ from the defaults. It leaves out the limits.
func File(c Config) string {
	defaults := (&Effective{Config: Default()}).Settings()
	all := (&Effective{Config: c}).Settings()
	return yamlOf(slices.DeleteFunc(all, func(s Setting) bool { return slices.Contains(defaults, s) }), false)
}

// yamlOf is a file with some settings, and where each comes from if that is asked for.
func yamlOf(settings []Setting, origins bool) string {
	var lines, notes []string
	section, width := "", 0
	for _, s := range settings {
		in, name, nested := strings.Cut(s.Key, ".")
		if !nested {
			in, name = "", s.Key
		}
		if in != "" && in != section {
			lines, notes = append(lines, in+":"), append(notes, "")
		}
		section = in
		line := name + ": " + yamlText(s)
		if nested {
			line = "  " + line
		}
		lines, notes = append(lines, line), append(notes, string(s.Origin))
		width = max(width, utf8.RuneCountInString(line))
	}
	var b strings.Builder
	const most = 44 // a longer line does not push all comments away
	width = min(width, most)
	for i, line := range lines {
		if origins && notes[i] != "" {
			line = fmt.Sprintf("%-*s  # %s", width, line, notes[i])
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}

// yamlText is a value as YAML that is read as the same text.
func yamlText(s Setting) string {
	if s.Key == keyJoin {
		var list []string
		for one := range strings.FieldsFuncSeq(s.Value, func(r rune) bool { return r == ',' }) {
			list = append(list, quoted(one))
		}
		return "[" + strings.Join(list, ", ") + "]"
	}
	return quoted(s.Value)
}

// quoted is a text as a scalar of YAML, in quotes if it needs them.
func quoted(text string) string {
	n := yaml.Node{Kind: yaml.ScalarNode, Value: text}
	if text == "" || strings.EqualFold(text, "null") || text == "~" || strings.ContainsAny(text, "\n#,[]{}") {
		n.Style = yaml.DoubleQuotedStyle
	}
	b, err := yaml.Marshal(&n)
	if err != nil {
		return fmt.Sprintf("%q", text) // close enough; no text of ours is that strange
	}
	return strings.TrimSuffix(string(b), "\n")
}
