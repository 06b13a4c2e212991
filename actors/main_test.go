package actors_test

import (
	"os"
	"testing"

	"github.com/granary-dev/granary/internal/testkit"
)

// TestMain gives the random tests a seed, so that a run can be repeated; -rapid.seed=N is another world.
func TestMain(m *testing.M) {
	testkit.DefaultFlags(map[string]string{"rapid.seed": "1", "rapid.nofailfile": "true"})
	os.Exit(m.Run())
}
