package commands

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/mod/module"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/version"
)

// buildJSON is the form of the version under -o json.
type buildJSON struct {
	Version    string      `json:"version"`
	Commit     string      `json:"commit,omitempty"`
	CommitTime string      `json:"commitTime,omitempty"`
	Modified   bool        `json:"modified,omitempty"`
	Go         string      `json:"go"`
	Platform   string      `json:"platform"`
	Formats    formatsJSON `json:"formats"`
}

// formatsJSON are the formats that this build writes. It reads all up to them.
type formatsJSON struct {
	API            string `json:"api"`
	Frame          int    `json:"frame"`
	Entry          int    `json:"entry"`
	FeatureLevel   int    `json:"featureLevel"`
	ClusterVersion uint32 `json:"clusterVersion"`
}

func versionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Show the version, commit and storage formats of this binary",
		Long: `Show the version and commit of this binary, its Go version and platform, and the newest formats that it
supports. It also reads all earlier formats.

JSON output: version, commit, commitTime, modified, go, platform, formats (api, frame, entry, featureLevel,
clusterVersion).`,
		Example: "  granary version",
		Args:    cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return showVersion(a, readBuild())
		},
	}
}

func showVersion(a *cli.App, b buildJSON) error {
	if a.JSON() {
		return a.PrintJSON(b)
	}
	commit := b.Commit
	if commit == "" {
		commit = "unknown"
	}
	if b.CommitTime != "" {
		commit += " (" + b.CommitTime + ")"
	}
	if b.Modified {
		commit += ", with local changes"
	}
	f := b.Formats
	_, err := fmt.Fprintf(a.Out, "granary   %s\ncommit    %s\nbuilt by  %s for %s\n"+
		"writes    API %s, journal frame %d, entry %d, feature level %d, cluster version %d\n",
		b.Version, commit, b.Go, b.Platform, f.API, f.Frame, f.Entry, f.FeatureLevel, f.ClusterVersion)
	return err
}

// readBuild describes this binary.
func readBuild() buildJSON {
	b := buildJSON{
		Version: "v" + version.Number(), Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		Formats: formatsJSON{API: "granary.v1", Frame: entry.FrameFormat, Entry: entry.Format,
			FeatureLevel:   entry.MaxFeatureLevel,
			ClusterVersion: clusterversion.Latest},
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		b.setSource(info)
	}
	return b
}

// setSource fills in the commit.
func (b *buildJSON) setSource(info *debug.BuildInfo) {
	// `go install` records no VCS settings, but a pseudo-version contains the commit and its time.
	if at, err := module.PseudoVersionTime(info.Main.Version); err == nil {
		b.Commit, _ = module.PseudoVersionRev(info.Main.Version)
		b.CommitTime = at.Format(time.RFC3339)
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.time":
			b.CommitTime = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
}
