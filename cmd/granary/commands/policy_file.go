package commands

import (
	"fmt"

	"github.com/granary-dev/granary/internal/cli/fraudclient"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func (a *app) readPolicy(path string) (*fraudv1.Policy, error) {
	in, err := a.open(path)
	if err != nil {
		return nil, failed("granary fraud policy show prints a file to start from", "cannot read the policy: %w", err)
	}
	defer in.Close()
	name := path
	if path == "-" {
		name = "standard input"
	}
	policy, warnings, err := fraudclient.ReadPolicy(in)
	if err != nil {
		return nil, failed("granary fraud policy apply --help lists the keys and features", "%s: %w", name, err)
	}
	for _, warning := range warnings {
		fmt.Fprintf(a.Err, "warning: %s: %s\n", name, warning)
	}
	return policy, nil
}
