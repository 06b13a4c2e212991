package config

import (
	"cmp"
	"errors"
	"regexp"
	"strings"

	"github.com/knadh/koanf/maps"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"github.com/granary-dev/granary/cli/nearest"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/resources"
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

// Load puts a configuration together. Its error is a [Problems], with all that is wrong as far as it can be told.
func Load(s Sources) (*Effective, error) {
	e := &Effective{Config: Default(), origins: map[string]Origin{}, limits: s.Limits, form: s.Form}
	k := koanf.New(".")
	var problems Problems
	// from the weakest source to the strongest; koanf lets a later one win, key by key
	for _, l := range []*layer{s.file(&problems), s.environment(&problems), s.flags()} {
		if err := k.Load(l, nil); err != nil {
			return nil, err
		}
		for key, where := range l.origins {
			e.origins[key] = where
		}
	}
	for _, key := range Keys() {
		if !k.Exists(key.Name) || problems.about(key.Name) {
			continue
		}
		e.set(key, k.Get(key.Name), &problems)
	}
	if e.Shards == 0 && e.BootstrapExpect >= manyNodes {
		machine := resources.Limits{CPUs: cmp.Or(float64(s.Cores), resources.Current().CPUs)}
		e.Shards = clusterShards(machine.WithCPUs(e.CPUs).Cores(), e.BootstrapExpect)
		delete(e.origins, keyShards)
	}
	if len(problems) > 0 {
		return nil, problems
	}
	e.check(s, &problems)
	if len(problems) > 0 {
		return nil, problems
	}
	return e, nil
}

// set sets a value of which koanf says which source won.
func (e *Effective) set(key Key, value any, problems *Problems) {
	v := key.value(&e.Config)
	switch value := value.(type) {
	case string:
		if err := v.Set(value); err != nil {
			problems.add(e.Origin(key.Name), key.Name, "%q: %v", rejectedValue(value), err)
		}
	case []string:
		e.Join = nil
		for _, one := range value {
			if err := v.Set(one); err != nil {
				problems.add(e.Origin(key.Name), key.Name, "%q: %v", rejectedValue(one), err)
			}
		}
	case map[string]any:
		e.Limits = map[string]string{}
		for name, of := range value {
			e.Limits[name], _ = of.(string) // nothing else is put in
		}
	}
}

// rejectedValue returns what an error may quote of a value.
func rejectedValue(text string) string { return excerpt.Of(excerpt.RedactValue(text)) }

// layer is one source: values by key (a text, or a list of them), and where each was written. It is a koanf.Provider.
type layer struct {
	values  map[string]any
	origins map[string]Origin
}

func newLayer() *layer { return &layer{values: map[string]any{}, origins: map[string]Origin{}} }

func (l *layer) put(key string, value any, where Origin) {
	l.values[key], l.origins[key] = value, where
}

// Read is part of koanf.Provider.
func (l *layer) Read() (map[string]any, error) { return maps.Unflatten(l.values, "."), nil }

// ReadBytes is part of koanf.Provider.
func (l *layer) ReadBytes() ([]byte, error) { return nil, errors.New("a layer has no bytes") }

// flags are the layer of the flags that were given. They were checked one by one when they were read.
func (s *Sources) flags() *layer {
	l := newLayer()
	if s.Flags == nil {
		return l
	}
	for _, k := range Keys() {
		f := s.Flags.Lookup(k.Flag)
		if f == nil || !f.Changed {
			continue
		}
		where := Origin("--" + k.Flag)
		switch v := f.Value.(type) {
		case addresses:
			l.put(k.Name, *v.to, where)
		case limits:
			for name, value := range *v.to {
				l.put(keyLimits+"."+name, value, where)
			}
		default:
			l.put(k.Name, f.Value.String(), where)
		}
	}
	return l
}

// isServiceLink matches the NAME=VALUE pairs that Kubernetes injects for every service in the pod's namespace.
var isServiceLink = regexp.MustCompile(
	`^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?=)`).MatchString

// isForClients matches the variables of client commands, which often share a node's environment.
var isForClients = regexp.MustCompile(`^GRANARY_(TARGET|TLS|TOKEN|(TOKEN|CA|CERT|KEY)_FILE)=`).MatchString

// environment is the layer of the variables.
func (s *Sources) environment(problems *Problems) *layer {
	l := newLayer()
	names := variables(s.Limits)
	var known []string
	for variable := range names {
		known = append(known, strings.TrimPrefix(variable, variablePrefix))
	}
	for _, pair := range s.Environ {
		variable, value, _ := strings.Cut(pair, "=")
		rest, ours := strings.CutPrefix(variable, variablePrefix)
		if !ours {
			continue
		}
		where := Origin(variable)
		key, ok := names[variable]
		switch near := nearest.Name(rest, known); {
		case ok && key == keyJoin:
			l.put(key, split(value), where)
		case ok:
			l.put(key, value, where)
		case near != "" && !isServiceLink(pair) && !isForClients(pair): // anything else belongs to another program
			problems.add(where, "", "unknown variable; did you mean %s?", variablePrefix+near)
		}
	}
	return l
}

// split is a list that is written with commas.
func split(text string) (list []string) {
	list = []string{}
	for one := range strings.SplitSeq(text, ",") {
		if one = strings.TrimSpace(one); one != "" {
			list = append(list, one)
		}
	}
	return list
}

// variables are the names of keys by their variables.
func variables(limits []Limit) map[string]string {
	names := map[string]string{}
	for _, k := range Keys() {
		if k.Name != keyLimits {
			names[k.Variable()] = k.Name
		}
	}
	for _, limit := range limits {
		names[variableOf(keyLimits+"."+limit.Name)] = keyLimits + "." + limit.Name
	}
	return names
}

// Without is an environment without the variables that set something, for processes that are configured otherwise.
func Without(environ []string, limits []Limit) (rest []string) {
	names := variables(limits)
	for _, pair := range environ {
		variable, _, _ := strings.Cut(pair, "=")
		if _, sets := names[variable]; !sets {
			rest = append(rest, pair)
		}
	}
	return rest
}
