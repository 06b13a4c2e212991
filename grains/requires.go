package grains

import "slices"

// reservedPrefix starts the names of Granary's own helper kinds.
const reservedPrefix = "granary."

// Optional marks kinds that work together as one group. [NewCatalog] omits the whole group if another kind has one of
// its names, so a library can add kinds without breaking the programs that already use those names.
func Optional(kinds ...*Definition) []*Definition {
	group := make([]*Definition, len(kinds))
	for i, kind := range kinds {
		optional := *kind
		optional.group = kinds
		group[i] = &optional
	}
	return group
}

// resolve removes the optional kinds that give way, and adds what the others require.
func resolve(listed []*Definition) []*Definition {
	taken := func(optional *Definition) bool {
		return slices.ContainsFunc(listed, func(k *Definition) bool { return k.group == nil && k.Name == optional.Name })
	}
	kinds := slices.DeleteFunc(slices.Clone(listed), func(k *Definition) bool {
		return slices.ContainsFunc(k.group, taken)
	})
	for i := 0; i < len(kinds); i++ { // the list grows
		for _, required := range kinds[i].requires {
			if !slices.ContainsFunc(kinds, func(k *Definition) bool { return k.Name == required.Name }) {
				kinds = append(kinds, required)
			}
		}
	}
	return kinds
}
