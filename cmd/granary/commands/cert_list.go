package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/base/certs"
)

type certificateJSON struct {
	File    string    `json:"file"`
	Type    string    `json:"type"`
	Name    string    `json:"name"`
	Hosts   []string  `json:"hosts,omitempty"`
	Roles   []string  `json:"roles,omitempty"`
	Expires time.Time `json:"expires"`
}

func (a *app) certListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "ls DIR",
		Short:   "List the certificates of a directory",
		Example: "  granary cert ls certs",
		Args:    oneDirectory,
		RunE:    func(_ *cobra.Command, args []string) error { return a.listCertificates(args[0]) },
	}
}

func (a *app) listCertificates(dir string) error {
	all, err := readCertificates(dir)
	if err != nil {
		return failed("granary cert --help", "list certificates: %w", err)
	}
	if a.format == formatJSON {
		return a.printJSON(map[string]any{"certificates": all})
	}
	w := tabwriter.NewWriter(a.Out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "FILE\tTYPE\tNAME\tEXPIRES\tHOSTS OR ROLES")
	for _, c := range all {
		expires := c.Expires.Format(time.DateOnly)
		if time.Now().After(c.Expires) {
			expires += " (expired)"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", plain(c.File), c.Type, plain(c.Name), expires,
			plain(strings.Join(slices.Concat(c.Hosts, c.Roles), " ")))
	}
	return w.Flush()
}

func readCertificates(dir string) (all []certificateJSON, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if filepath.Ext(path) != ".crt" {
			continue
		}
		chain, err := certs.Read(path)
		if err != nil {
			return nil, err
		}
		for _, cert := range chain {
			id, role := certs.Identify(cert, cert), "client"
			if cert.IsCA {
				role = "ca"
			} else if id.Node {
				role = "node"
			}
			all = append(all, certificateJSON{path, role, id.Name, certs.Hosts(cert), id.Roles, id.Expires})
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s has no .crt files", dir)
	}
	return all, nil
}
