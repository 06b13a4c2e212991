package admin

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shownGrains is how many grains the text output of storage abandon names.
const shownGrains = 10

func storageAbandonCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "abandon SEGMENT",
		Short: "Give up a lost segment",
		Long: `Shows what a lost segment held. With --yes, removes it from every shard that lists it, so that readers and
backups continue past it. Its records then count as expired; current states do not change. This cannot be undone: a
file that turns up later is deleted.

Every node checks its copy first. The command refuses if one is intact, or if the archive or a node that may have one
is unreachable. With TLS it needs the admin role.

JSON output: segment (name, firstIndex, lastIndex, firstTime, lastTime, corrupt), shards, kinds, streams, grainCount,
grains (up to 100), abandoned.`,
		Example: "  granary storage abandon local/1/3-5f0c2e7d9a41b6c8.seg --yes",
		Args:    cli.NamedArgs("SEGMENT"),
		RunE: func(cmd *cobra.Command, args []string) error {
			err := abandonSegment(cmd.Context(), a, t, &granaryv1.AbandonSegmentRequest{Segment: args[0], Confirm: yes})
			if err == nil && !yes {
				return cli.Usage(cmd, "abandoning %s cannot be undone; add --yes to confirm", cli.Plain(args[0]))
			}
			return err
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm; without it, the segment is only described")
	return cmd
}

type lostSegmentJSON struct {
	Name       string `json:"name,omitempty"`
	FirstIndex uint64 `json:"firstIndex"`
	LastIndex  uint64 `json:"lastIndex"`
	FirstTime  string `json:"firstTime,omitempty"`
	LastTime   string `json:"lastTime,omitempty"`
	Corrupt    bool   `json:"corrupt,omitempty"`
}

func lostSegmentOf(s *granaryv1.LostSegment) lostSegmentJSON {
	return lostSegmentJSON{s.GetName(), s.GetFirstIndex(), s.GetLastIndex(), cli.JSONTime(s.GetFirstTime()),
		cli.JSONTime(s.GetLastTime()), s.GetCorrupt()}
}

func lostSegmentsOf(all []*granaryv1.LostSegment) (out []lostSegmentJSON) {
	for _, s := range all {
		out = append(out, lostSegmentOf(s))
	}
	return out
}

func segmentRange(s *granaryv1.LostSegment) string {
	text := fmt.Sprintf("indexes %d to %d", s.GetFirstIndex(), s.GetLastIndex())
	if s.GetLastTime() == nil {
		return text + ", no records"
	}
	return fmt.Sprintf("%s, %s to %s", text, s.GetFirstTime().AsTime().Format(time.RFC3339),
		s.GetLastTime().AsTime().Format(time.RFC3339))
}

func printLostSegments(w io.Writer, r *granaryv1.GetStorageResponse) {
	for _, s := range r.Shards {
		for _, lost := range s.LostSegments {
			state := "missing"
			if lost.Corrupt {
				state = "corrupt"
			}
			fmt.Fprintf(w, "lost: segment %s of shard %d is %s (%s)\n  put it back, or run: granary storage abandon %[1]s\n",
				cli.Plain(lost.Name), s.Shard, state, segmentRange(lost))
		}
		if len(s.LostSegments) > 0 && s.DeferredErasures > 0 {
			fmt.Fprintf(w, "  erased everywhere else, and from there if it returns: %s\n",
				cli.Plural(s.DeferredErasures, "deleted grain"))
		}
	}
}

func abandonSegment(ctx context.Context, a *cli.App, t *cli.Target, req *granaryv1.AbandonSegmentRequest) error {
	r, err := granaryv1.NewStorageServiceClient(t.Call("storage abandon")).AbandonSegment(ctx, req)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(map[string]any{"segment": lostSegmentOf(r.Segment), "shards": r.Shards,
			"kinds": append([]string{}, r.Kinds...), "streams": append([]string{}, r.Streams...),
			"grainCount": r.GrainCount, "grains": append([]string{}, r.Grains...), "abandoned": r.Abandoned})
	}
	_, err = io.WriteString(a.Out, abandonmentText(r))
	return err
}

func abandonmentText(r *granaryv1.AbandonSegmentResponse) string {
	list := func(names []string) string {
		if len(names) == 0 {
			return "none known"
		}
		return cli.Plain(strings.Join(names, ", "))
	}
	grains := list(r.Grains[:min(len(r.Grains), shownGrains)])
	if r.GrainCount > shownGrains {
		grains += fmt.Sprintf(" and at least %s more", cli.Count(r.GrainCount-shownGrains))
	}
	text := fmt.Sprintf(`segment  %s
shards   %s
range    %s
kinds    %s
streams  %s
grains   %s
No current state depends on the segment. Its events and messages are lost, with the past states that need them, and
the kinds of these shards can no longer be rebuilt from history.
`, cli.Plain(r.Segment.GetName()), strings.Trim(fmt.Sprint(r.Shards), "[]"), segmentRange(r.Segment), list(r.Kinds),
		list(r.Streams), grains)
	if r.Abandoned {
		text += "abandoned the segment\n"
	}
	return text
}
