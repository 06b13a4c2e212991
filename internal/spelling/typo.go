package spelling

import (
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// IsTypo reports whether a name differs from another by no more than case or a slip of the keyboard. It is stricter
// than [Closest], because the name may be intended.
func IsTypo(name, of string) bool {
	a, b := strings.ToLower(name), strings.ToLower(of)
	switch {
	case a == b:
		return name != of
	case len(b) < 4 || stem(a) == stem(b):
		return false
	}
	allowed := 1
	if len(b) >= 7 || slices.Equal(sortedBytes(a), sortedBytes(b)) {
		allowed = 2
	}
	return max(len(a)-len(b), len(b)-len(a)) <= allowed && levenshtein.ComputeDistance(a, b) <= allowed
}

// Nearest returns the known name that was probably meant, or "". It is for a name that may also mean something else:
// unlike [Closest], it allows mistakes in only a third of the letters.
func Nearest(name string, known []string) (nearest string) {
	if len(name) > maxName {
		return ""
	}
	least := maxName
	for _, candidate := range known {
		distance := levenshtein.ComputeDistance(name, candidate)
		swapped := distance == 2 && slices.Equal(sortedBytes(name), sortedBytes(candidate))
		if swapped || len(name) > 1 && strings.HasPrefix(candidate, name) {
			distance = min(distance, 1)
		}
		if distance < least && distance <= max(1, len(candidate)/3) {
			least, nearest = distance, candidate
		}
	}
	return nearest
}

// stem removes what numbers a name, as in tier2 and queue_b.
func stem(name string) string {
	if n := len(name) - 2; n > 0 && (name[n] == '_' || name[n] == '-') {
		return name[:n]
	}
	return strings.TrimRight(name, "0123456789")
}

func sortedBytes(text string) []byte { return slices.Sorted(slices.Values([]byte(text))) }
