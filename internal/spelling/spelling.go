// Package spelling suggests what a mistyped name may have meant.
package spelling

import (
	"fmt"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/granary-dev/granary/internal/excerpt"
)

const (
	maxName   = 128
	maxListed = 12
)

// Unknown returns a message about a name that is not among the known ones. It suggests the closest, or lists them.
func Unknown(what, name string, known []string) string {
	message := fmt.Sprintf("unknown %s %q", what, excerpt.Of(name))
	if closest := Closest(name, known); closest != "" {
		return fmt.Sprintf("%s; did you mean %q?", message, closest)
	} else if len(known) > maxListed {
		return message + "; want one of " + strings.Join(known[:maxListed], ", ") + ", ..."
	} else if len(known) > 0 {
		return message + "; want one of " + strings.Join(known, ", ")
	}
	return message
}

// Closest returns the known name that differs least from name, or "" if none is close.
func Closest(name string, known []string) (closest string) {
	if len(name) > maxName {
		return ""
	}
	best := 3 + len(name)/8
	for _, candidate := range known {
		distance := levenshtein.ComputeDistance(strings.ToLower(name), strings.ToLower(candidate))
		if len(name) >= 3 && (strings.HasPrefix(candidate, name) || strings.HasSuffix(candidate, "."+name)) {
			distance = min(distance, 2)
		}
		if distance < best && distance < len(name) {
			best, closest = distance, candidate
		}
	}
	return closest
}
