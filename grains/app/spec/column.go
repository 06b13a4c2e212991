package spec

import (
	"slices"
	"strconv"
	"strings"
)

// ColumnNames returns the name that a training set gives to each variable of an event: "_" stands for ".". Where two
// want one name, a field or derived value gets it before a feature.
func ColumnNames(variables []string) []string {
	names := make([]string, len(variables))
	var plain, features []*string
	for i, name := range variables {
		if names[i] = flatten(name); names[i] == name {
			plain = append(plain, &names[i])
		} else {
			features = append(features, &names[i])
		}
	}
	Disambiguate(append(plain, features...))
	return names
}

func flatten(variable string) string { return strings.ReplaceAll(variable, ".", "_") }

// Disambiguate adds a suffix to each name that an earlier one has, ignoring case. No name is lost to a suffixed one.
func Disambiguate(names []*string) {
	taken := map[string]bool{}
	take := func(name string) bool {
		name = strings.ToLower(name)
		free := !taken[name]
		taken[name] = true
		return free
	}
	for _, name := range slices.DeleteFunc(names, func(name *string) bool { return take(*name) }) {
		n := 2
		for !take(*name + "_" + strconv.Itoa(n)) {
			n++
		}
		*name += "_" + strconv.Itoa(n)
	}
}

// rivalOf returns another feature that wants the column name of a feature, or "". The order of the file then decides
// which one gets it.
func rivalOf(variable string, variables []string) string {
	for _, other := range variables {
		if other != variable && strings.Contains(other, ".") && strings.Contains(variable, ".") &&
			strings.EqualFold(flatten(other), flatten(variable)) {
			return other
		}
	}
	return ""
}
