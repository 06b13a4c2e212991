package warning

import (
	"fmt"

	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// OfMargin warns of a margin that looks like a percentage. The costs may be nil.
func OfMargin(event string, c *appv1.Costs) []string {
	if c.GetMargin() <= 1 {
		return nil
	}
	const text = "the margin in the costs of %s is %g, which means %s%% of the amount; for %[2]g%%, write %.6[4]g"
	return []string{fmt.Sprintf(text, event, c.Margin, monetary.Format(100*c.Margin, 0), c.Margin/100)}
}
