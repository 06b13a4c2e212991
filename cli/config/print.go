package config

import (
	"fmt"
	"sort"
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
	for _, k := range Keys() {
		if k.Name != keyLimits {
			all = append(all, Setting{k.Name, k.value(&e.Config).String(), e.Origin(k.Name)})
			continue
		}
		for _, l := range e.limits {
			name, value := keyLimits+"."+l.Name, l.Default
			if set, ok := e.Limits[l.Name]; ok {
				value = set
			}
			all = append(all, Setting{name, value, e.Origin(name)})
		}
	}
	return all
}

// YAML is the configuration as a file that sets all of it, with the origin of each value behind it.
func (e *Effective) YAML() string { return yamlOf(e.Settings(), true) }

// File is a file that makes a configuration out of the defaults: it sets what differs, and the shards, whose default depends.
func File(c Config) string {
	var changed []Setting
	was := Effective{Config: Default()}
	is := Effective{Config: c}
	for name := range c.Limits {
		is.limits = append(is.limits, Limit{Name: name})
	}
	sort.Slice(is.limits, func(i, j int) bool { return is.limits[i].Name < is.limits[j].Name })
	before := map[string]string{}
	for _, s := range was.Settings() {
		before[s.Key] = s.Value
	}
	for _, s := range is.Settings() {
		if value, ok := before[s.Key]; !ok || value != s.Value || s.Key == keyShards {
			changed = append(changed, s)
		}
	}
	return yamlOf(changed, false)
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
		for _, one := range split(s.Value) {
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

// Sample is a file with every key at its default, and what each is.
func Sample(limits []Limit) string {
	var b strings.Builder
	b.WriteString(`# Node configuration: granary start --config granary.yaml
#
# Every key is shown with its default; only data_dir is required. Flags override environment variables
# (GRANARY_LISTEN_API, GRANARY_LIMITS_CONNECTIONS), which override this file.
# Add --print-config to see the effective values and their sources.
`)
	section := ""
	for _, k := range Keys() {
		in, name, nested := strings.Cut(k.Name, ".")
		indent := ""
		if nested {
			indent = "  "
		} else {
			in, name = "", k.Name
		}
		b.WriteString("\n")
		if in != "" && in != section {
			b.WriteString(in + ":\n")
		}
		section = in
		for _, line := range wrapped(k.Doc, 100) {
			b.WriteString(indent + "# " + line + "\n")
		}
		if k.Name != keyLimits {
			b.WriteString(indent + name + ": " + yamlText(Setting{Key: k.Name, Value: k.Default()}) + "\n")
			continue
		}
		b.WriteString("limits:\n")
		for _, l := range limits {
			fmt.Fprintf(&b, "  %s: %s # %s\n", l.Name, quoted(l.Default), l.Doc)
		}
	}
	return b.String()
}

// Table is all keys as a table in Markdown.
func Table() string {
	var b strings.Builder
	b.WriteString("| Key | Flag | Default | Description |\n|---|---|---|---|\n")
	for _, k := range Keys() {
		name, value := k.Name, "`"+k.Default()+"`"
		if k.Default() == "" {
			value = "–"
		}
		if name == keyLimits {
			name = "limits.NAME"
		}
		fmt.Fprintf(&b, "| `%s` | `--%s` | %s | %s |\n", name, k.Flag, value, k.Doc)
	}
	return b.String()
}

// wrapped breaks a text into lines.
func wrapped(text string, width int) (lines []string) {
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && len(line)+1+len(word) > width {
			lines, line = append(lines, line), ""
		}
		if line != "" {
			line += " "
		}
		line += word
	}
	return append(lines, line)
}
