package fraudclient

import (
	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/account/fraud"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// LoadPolicy reads a policy from a file, or from standard input for "-".
func LoadPolicy(a *cli.App, path string) (*fraudv1.Policy, error) {
	in, err := a.Open(path)
	if err != nil {
		return nil, cli.Fail("granary fraud policy show prints a file to start from", "cannot read the policy: %w", err)
	}
	defer in.Close()
	name := path
	if path == "-" {
		name = "standard input"
	}
	policy, err := fraud.ReadPolicy(in)
	if err != nil {
		return nil, cli.Fail("granary fraud policy apply --help lists the keys and features", "%s: %w", name, err)
	}
	return policy, nil
}
