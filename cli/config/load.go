package config

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/resources"
	"github.com/granary-dev/granary/internal/spelling"
)

// Form says what a configuration is for.
type Form int

const (
	// Clustered is the configuration of `granary start`.
	Clustered Form = iota
	// Alone is that of `granary dev`: a node on its own, with flags only, and a temporary folder unless it is given one.
	Alone
)

// Sources of a configuration. What a source does not set is left to the next: flags, environment, file, defaults.
type Sources struct {
	Form Form
	// Flags that [Bind] has made; those that were given count.
	Flags *pflag.FlagSet
	// Environ are the variables of the environment as NAME=VALUE. Those that begin with GRANARY_ and are nearly the
	// variable of a key are refused; others are of somebody else.
	Environ []string
	// File is the path of a YAML file; empty for none.
	File string
	// Limits that there are.
	Limits []Limit
	// CheckLimits says what is wrong with limits, by name and value. May be nil.
	CheckLimits func(map[string]string) error
	// Cores of the machine; those that there are by default.
	Cores int
}

// written is a value as its source has it.
type written struct {
	Text   string
	Origin Origin
}

// loader finds the keys that the sources set.
type loader struct {
	Sources
	keys     map[string]Key
	sections []string
	// variables has the names of the keys by their variables.
	variables map[string]string
	problems  Problems
}

// Load merges and checks a configuration. Its error is a [Problems].
func Load(s Sources) (*Effective, error) {
	e := &Effective{Config: Default(), origins: map[string]Origin{}, limits: s.Limits, form: s.Form}
	l := &loader{Sources: s, keys: map[string]Key{}, variables: variables(s.Limits)}
	for _, key := range e.keysWith(s.Limits) {
		l.keys[key.Name] = key
		if section, _, nested := strings.Cut(key.Name, "."); nested {
			l.sections = append(l.sections, section)
		}
	}
	merged := koanf.New(".")
	environ := env.Opt{Prefix: variablePrefix, TransformFunc: l.variable,
		EnvironFunc: func() []string { return s.Environ }}
	err := errors.Join(
		merged.Load(confmap.Provider(l.file(), "."), nil),
		merged.Load(env.Provider(".", environ), nil),
		merged.Load(posflag.ProviderWithFlag(cmp.Or(s.Flags, &pflag.FlagSet{}), ".", nil, l.flag), nil))
	if err != nil {
		return nil, err
	}
	for _, key := range e.keysWith(s.Limits) {
		if w, isSet := merged.Get(key.Name).(written); isSet {
			e.origins[key.Name] = w.Origin
			if err := key.Value.Set(w.Text); err != nil {
				l.problems.add(w.Origin, key.Name, "%q: %v", rejectedValue(w.Text), err)
			}
		}
	}
	if e.Shards == 0 && e.BootstrapExpect >= manyNodes {
		machine := resources.Limits{CPUs: cmp.Or(float64(s.Cores), resources.Current().CPUs)}
		e.Shards = clusterShards(machine.WithCPUs(e.CPUs).Cores(), e.BootstrapExpect)
		delete(e.origins, keyShards)
	}
	if len(l.problems) == 0 {
		e.check(s, &l.problems)
	}
	if len(l.problems) > 0 {
		return nil, l.problems
	}
	return e, nil
}

// rejectedValue returns what an error may quote of a value.
func rejectedValue(text string) string { return excerpt.Of(excerpt.RedactValue(text)) }

// known reports whether a key exists, and adds a problem if not.
func (l *loader) known(name string, where Origin) bool {
	if _, ok := l.keys[name]; ok {
		return true
	}
	names := append(slices.Sorted(maps.Keys(l.keys)), l.sections...)
	lastWord := name[strings.LastIndex(name, ".")+1:] // it may be in the wrong section
	if meant := cmp.Or(spelling.Nearest(name, names), spelling.Closest(lastWord, names)); meant != "" {
		l.problems.add(where, name, "unknown key; did you mean %s?", meant)
	} else {
		l.problems.add(where, name, "unknown key; docs/granary.yaml lists all keys")
	}
	return false
}

// flag returns the key and value that a flag sets, if any.
func (l *loader) flag(f *pflag.Flag) (name string, _ any) {
	if !f.Changed || len(f.Annotations[keyAnnotation]) == 0 {
		return "", nil
	}
	name, where := f.Annotations[keyAnnotation][0], Origin("--"+f.Name)
	repeated, isRepeated := f.Value.(pflag.SliceValue)
	switch {
	case name == keyLimits:
		limits := map[string]any{}
		for _, pair := range repeated.GetSlice() {
			if limit, text, ok := strings.Cut(pair, "="); !ok {
				l.problems.add(where, name, "%q: want NAME=VALUE", rejectedValue(pair))
			} else if l.known(keyLimits+"."+limit, where) {
				limits[limit] = written{text, where}
			}
		}
		return name, limits
	case isRepeated:
		return name, written{strings.Join(repeated.GetSlice(), ","), where}
	}
	return name, written{f.Value.String(), where}
}

// isServiceLink matches the NAME=VALUE pairs that Kubernetes injects for every service in the pod's namespace.
var isServiceLink = regexp.MustCompile(
	`^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?=)`).MatchString

// isForClients matches the variables of client commands, which often share a node's environment.
var isForClients = regexp.MustCompile(`^GRANARY_(TARGET|TLS|TOKEN|(TOKEN|CA|CERT|KEY)_FILE)=`).MatchString

// variable returns the key and value that a variable sets, if any.
func (l *loader) variable(variable, text string) (name string, _ any) {
	if name, ok := l.variables[variable]; ok {
		return name, written{text, Origin(variable)}
	}
	var known []string
	for _, v := range slices.Sorted(maps.Keys(l.variables)) {
		known = append(known, strings.TrimPrefix(v, variablePrefix))
	}
	meant := spelling.Nearest(strings.TrimPrefix(variable, variablePrefix), known)
	if pair := variable + "=" + text; meant != "" && !isServiceLink(pair) && !isForClients(pair) {
		l.problems.add(Origin(variable), "", "unknown variable; did you mean %s?", variablePrefix+meant)
	}
	return "", nil // it belongs to another program
}

// variables returns the names of the keys by their variables.
func variables(limits []Limit) map[string]string {
	names, underscores := map[string]string{}, strings.NewReplacer(".", "_", "-", "_")
	for _, k := range new(Config).keysWith(limits) {
		names[variablePrefix+strings.ToUpper(underscores.Replace(k.Name))] = k.Name
	}
	return names
}

// Without is an environment without the variables that set something, for processes that are configured otherwise.
func Without(environ []string, limits []Limit) []string {
	names := variables(limits)
	return slices.DeleteFunc(slices.Clone(environ), func(pair string) bool {
		variable, _, _ := strings.Cut(pair, "=")
		return names[variable] != ""
	})
}
