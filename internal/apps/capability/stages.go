package capability

import "github.com/granary-dev/granary/internal/kinds/app"

// BackfillStages lets decisions journal the values that need a pending version's features or lists. Without it, their
// features are flagged as incomplete until the last round, and clearing a list that a backfill awaits is refused.
var BackfillStages = Capability{app.RegistryKind, 3, flagged | refused}
