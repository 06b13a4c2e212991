package admin

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/paging"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shardCommand is `granary shard`.
func shardCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:     "shard",
		Short:   "List, move and split shards",
		Example: "  granary shard ls",
	}, shardListCommand(a, t), shardMoveCommand(a, t), shardSplitCommand(a, t))
}

func shardListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var node, limit uint64
	var under bool
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List shards and their replicas",
		Long: `Lists each shard's leader, Raft term, applied index, replicas and lag, as seen by the target node.
NOTE shows problems and moves in progress.

JSON output, one object per line: id, firstHash and lastHash (hexadecimal), version, leader, term, appliedIndex,
replicas (node, id, role, match, lag, lastHeard), wish (the desired placement: node, role), wishedLeader, moves
(node, what, bytesDone, bytesTotal), unavailable, underReplicated and, if known, load (eventsPerSecond,
turnsPerSecond, bytesPerSecond, queuedEvents, queuedBytes, commitSeconds, commitP99Seconds).`,
		Example: `  granary shard ls --under-replicated
  granary shard ls --node 1 -o json | jq -r .id`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("node") && node == 0 {
				return cli.Usage(cmd, "%s: --node must be at least 1", cmd.CommandPath())
			}
			return listShards(cmd.Context(), a, t, &granaryv1.ListShardsRequest{Node: node, UnderReplicated: under}, limit)
		},
	}
	cmd.Flags().Uint64Var(&node, "node", 0, "show only shards with a replica on this node `id`")
	cmd.Flags().BoolVar(&under, "under-replicated", false, "show only under-replicated shards")
	cmd.Flags().Uint64Var(&limit, "limit", 1000, "maximum `number` of shards; 0 for all")
	return cmd
}

// shardJSON is the form of a shard under -o json.
type shardJSON struct {
	ID              uint64         `json:"id"`
	FirstHash       string         `json:"firstHash"`
	LastHash        string         `json:"lastHash"`
	Version         uint64         `json:"version"`
	Leader          uint64         `json:"leader,omitempty"`
	Term            uint64         `json:"term"`
	AppliedIndex    uint64         `json:"appliedIndex"`
	Replicas        []replicaJSON  `json:"replicas"`
	Wish            []wishedJSON   `json:"wish,omitempty"`
	WishedLeader    uint64         `json:"wishedLeader,omitempty"`
	Moves           []moveJSON     `json:"moves,omitempty"`
	Unavailable     string         `json:"unavailable,omitempty"`
	UnderReplicated bool           `json:"underReplicated,omitempty"`
	Load            *shardLoadJSON `json:"load,omitempty"`
}

type replicaJSON struct {
	Node      uint64 `json:"node"`
	ID        uint64 `json:"id"`
	Role      string `json:"role"`
	Match     uint64 `json:"match"`
	Lag       uint64 `json:"lag"`
	LastHeard string `json:"lastHeard,omitempty"`
}

type wishedJSON struct {
	Node uint64 `json:"node"`
	Role string `json:"role"`
}

type moveJSON struct {
	Node       uint64 `json:"node"`
	What       string `json:"what"`
	BytesDone  uint64 `json:"bytesDone,omitempty"`
	BytesTotal uint64 `json:"bytesTotal,omitempty"`
}

func listShards(ctx context.Context, a *cli.App, t *cli.Target, want *granaryv1.ListShardsRequest, limit uint64) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	table := a.NewTable(">SHARD", ">LEADER", ">TERM", ">APPLIED", "REPLICAS", "NOTE")
	return cli.PrintPages(table, limit, "shard", shardPages(ctx, conn.Call("shard ls"), want),
		func(s *granaryv1.Shard) error {
			return table.Item(shardOf(s), fmt.Sprint(s.GetId()), leaderText(s), fmt.Sprint(s.GetTerm()),
				cli.Count(s.GetAppliedIndex()), replicasText(s), shardNote(s))
		})
}

func shardPages(ctx context.Context, c grpc.ClientConnInterface,
	req *granaryv1.ListShardsRequest) cli.PageFunc[*granaryv1.Shard] {
	return func(size uint32, token string) ([]*granaryv1.Shard, string, error) {
		req.PageSize, req.PageToken = size, token
		page, err := granaryv1.NewClusterServiceClient(c).ListShards(ctx, req)
		return page.GetShards(), page.GetNextPageToken(), err
	}
}

func allShards(ctx context.Context, c grpc.ClientConnInterface) ([]*granaryv1.Shard, error) {
	page := shardPages(ctx, c, &granaryv1.ListShardsRequest{})
	return paging.Collect(func(token string) ([]*granaryv1.Shard, string, error) { return page(cli.MaxPage, token) })
}

func leaderText(s *granaryv1.Shard) string {
	if s.GetLeader() == 0 {
		return "none"
	}
	return fmt.Sprint(s.GetLeader())
}

// parseShard reads the argument SHARD.
func parseShard(cmd *cobra.Command, args []string) (uint64, error) {
	if len(args) != 1 {
		return 0, cli.Usage(cmd, "%s takes one argument, a shard id; got %d", cmd.CommandPath(), len(args))
	}
	id, err := strconv.ParseUint(args[0], 10, 64)
	if err != nil || id == 0 {
		return 0, cli.Usage(cmd, "%s: invalid shard id %q: want a positive integer", cmd.CommandPath(), args[0])
	}
	return id, nil
}

func shardOf(s *granaryv1.Shard) shardJSON {
	out := shardJSON{
		ID: s.GetId(), FirstHash: fmt.Sprintf("%016x", s.GetFirstHash()), LastHash: fmt.Sprintf("%016x", s.GetLastHash()),
		Version: s.GetVersion(), Leader: s.GetLeader(),
		Term: s.GetTerm(), AppliedIndex: s.GetAppliedIndex(), WishedLeader: s.GetWishedLeader(),
		Unavailable: s.GetUnavailable(), UnderReplicated: s.GetUnderReplicated(),
		Replicas: []replicaJSON{}, Load: shardLoadOf(s.GetLoad()),
	}
	for _, r := range s.GetReplicas() {
		out.Replicas = append(out.Replicas, replicaJSON{r.GetNode(), r.GetId(), roleName(r.GetRole()), r.GetMatch(),
			r.GetLag(), cli.JSONTime(r.GetLastHeard())})
	}
	for _, w := range s.GetWish() {
		out.Wish = append(out.Wish, wishedJSON{w.GetNode(), roleName(w.GetRole())})
	}
	for _, m := range s.GetMoves() {
		out.Moves = append(out.Moves, moveJSON{m.GetNode(), m.GetWhat(), m.GetBytesDone(), m.GetBytesTotal()})
	}
	return out
}

func roleName(r granaryv1.ReplicaRole) string { return cli.EnumName(r.String(), "REPLICA_ROLE_") }

// replicasText are the replicas of a shard for a table: "1, 2 (3 behind), 4 (learner)".
func replicasText(s *granaryv1.Shard) string {
	var all []string
	for _, r := range s.GetReplicas() {
		var notes []string
		if r.GetRole() == granaryv1.ReplicaRole_REPLICA_ROLE_LEARNER {
			notes = append(notes, "learner")
		}
		if r.GetLag() > 0 {
			notes = append(notes, cli.Count(r.GetLag())+" behind")
		}
		text := fmt.Sprint(r.GetNode())
		if len(notes) > 0 {
			text += " (" + strings.Join(notes, ", ") + ")"
		}
		all = append(all, text)
	}
	return cli.Dash(strings.Join(all, ", "))
}

// shardNote is what is out of order or under way in a shard.
func shardNote(s *granaryv1.Shard) string {
	var all []string
	if s.GetUnavailable() != "" {
		all = append(all, "unavailable: "+s.GetUnavailable())
	}
	if s.GetLeader() == 0 {
		all = append(all, "no leader")
	}
	if s.GetUnderReplicated() {
		all = append(all, "under-replicated")
	}
	for _, m := range s.GetMoves() {
		text := fmt.Sprintf("to node %d: %s", m.GetNode(), m.GetWhat())
		if m.GetBytesTotal() > 0 {
			text += fmt.Sprintf(", %s of %s", cli.BytesText(m.GetBytesDone()), cli.BytesText(m.GetBytesTotal()))
		}
		all = append(all, text)
	}
	if w := s.GetWish(); len(w) > 0 && len(s.GetMoves()) == 0 {
		var nodes []string
		for _, r := range w {
			nodes = append(nodes, fmt.Sprint(r.GetNode()))
		}
		all = append(all, "desired placement: "+strings.Join(nodes, ", "))
	}
	return cli.Dash(strings.Join(all, "; "))
}
