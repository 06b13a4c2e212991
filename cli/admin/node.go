package admin

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// nodeCommand is `granary node`.
func nodeCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:     "node",
		Short:   "List, cordon and drain nodes, and control demo nodes",
		Example: "  granary node ls",
	}, nodeListCommand(a, t), nodeCordonCommand(a, t), nodeUncordonCommand(a, t), preferZonesCommand(a, t),
		nodeDrainCommand(a, t), nodeAddCommand(a), nodeKillCommand(a), nodeRestartCommand(a))
}

func nodeListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List nodes",
		Long: `Lists nodes as seen by the target node. HELD counts a node's replicas and LED the shards it leads.
Narrow terminals omit some columns.

JSON output, one object per line: id, name, status (up, suspect or down), since, apiAddress, peerAddress,
gossipAddress, zone, version, goarch, bootEpoch, shardsHeld, shardsLed, cordoned, drain (under_way or over) and,
if known, load (turns, residentGrains, residentBytes, diskBytes, refusesEvents, memoryBytes, memoryLimitBytes,
diskFreeBytes, diskTotalBytes, diskReserveBytes; the fractions load, cpu and queue; and work, like a shard's
load).`,
		Example: `  granary node ls
  granary node ls -o json | jq -r 'select(.status != "up").id'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return listNodes(cmd.Context(), a, t)
		},
	}
}

// nodeJSON is the form of a node under -o json.
type nodeJSON struct {
	ID            uint64    `json:"id"`
	Name          string    `json:"name,omitempty"`
	Status        string    `json:"status"`
	Since         string    `json:"since,omitempty"`
	APIAddress    string    `json:"apiAddress"`
	PeerAddress   string    `json:"peerAddress,omitempty"`
	GossipAddress string    `json:"gossipAddress,omitempty"`
	Zone          string    `json:"zone,omitempty"`
	Version       string    `json:"version"`
	GoArch        string    `json:"goarch"`
	BootEpoch     uint64    `json:"bootEpoch,omitempty"`
	ShardsHeld    uint32    `json:"shardsHeld"`
	ShardsLed     uint32    `json:"shardsLed"`
	Drain         string    `json:"drain,omitempty"`
	Cordoned      bool      `json:"cordoned,omitempty"`
	Load          *loadJSON `json:"load,omitempty"`
}

func nodeOf(n *granaryv1.Node) nodeJSON {
	drain := ""
	if s := n.GetDrain(); s != granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED {
		drain = drainName(s)
	}
	return nodeJSON{n.GetId(), n.GetName(), cli.EnumName(n.GetStatus().String(), "NODE_STATUS_"),
		cli.JSONTime(n.GetSince()), n.GetApiAddress(), n.GetPeerAddress(),
		n.GetGossipAddress(), n.GetZone(), n.GetVersion(), n.GetGoarch(), n.GetBootEpoch(), n.GetShardsHeld(),
		n.GetShardsLed(), drain, n.GetCordoned(), loadOf(n.GetLoad())}
}

func listNodes(ctx context.Context, a *cli.App, t *cli.Target) error {
	nodes, err := cli.FetchNodes(ctx, t.Call("node ls"))
	if err != nil {
		return err
	}
	table := a.NewTable(">NODE", "NAME", "STATUS", "API", ">HELD", ">LED", "?ZONE", "?SINCE", "?VERSION", "?PEER",
		"?GOSSIP", ">?DISK")
	for _, n := range nodes {
		status, disk := cli.EnumName(n.GetStatus().String(), "NODE_STATUS_"), "-"
		if l := n.GetLoad(); l != nil {
			disk = cli.BytesText(l.GetDiskBytes())
			if l.GetRefusesEvents() {
				status += ", refusing events"
			}
		}
		status += map[granaryv1.DrainState]string{granaryv1.DrainState_DRAIN_STATE_UNDER_WAY: ", draining",
			granaryv1.DrainState_DRAIN_STATE_OVER: ", drained"}[n.GetDrain()]
		if n.GetCordoned() {
			status += ", cordoned"
		}
		since := "-"
		if s := n.GetSince(); s != nil {
			since = s.AsTime().UTC().Format("2006-01-02T15:04:05Z")
		}
		err = table.Item(nodeOf(n), fmt.Sprint(n.GetId()), cli.Dash(n.GetName()), status, cli.Dash(n.GetApiAddress()),
			cli.Count(n.GetShardsHeld()), cli.Count(n.GetShardsLed()),
			cli.Dash(n.GetZone()), since, cli.Dash(n.GetVersion()), cli.Dash(n.GetPeerAddress()), cli.Dash(n.GetGossipAddress()),
			disk)
		if err != nil {
			return err
		}
	}
	return table.Flush()
}

func oneNode(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return cli.Usage(cmd, "%s takes one argument, a node id or name; got %d", cmd.CommandPath(), len(args))
	}
	return nil
}

// loadJSON is what a node does and holds.
type loadJSON struct {
	Turns            uint64         `json:"turns"`
	ResidentGrains   uint64         `json:"residentGrains"`
	ResidentBytes    uint64         `json:"residentBytes"`
	DiskBytes        uint64         `json:"diskBytes"`
	RefusesEvents    bool           `json:"refusesEvents"`
	Load             float64        `json:"load"`
	CPU              float64        `json:"cpu"`
	Queue            float64        `json:"queue"`
	Work             *shardLoadJSON `json:"work,omitempty"`
	MemoryBytes      uint64         `json:"memoryBytes,omitempty"`
	MemoryLimitBytes uint64         `json:"memoryLimitBytes,omitempty"`
	DiskFreeBytes    uint64         `json:"diskFreeBytes,omitempty"`
	DiskTotalBytes   uint64         `json:"diskTotalBytes,omitempty"`
	DiskReserveBytes uint64         `json:"diskReserveBytes,omitempty"`
}

// shardLoadJSON is what a shard, or several, did in the last seconds.
type shardLoadJSON struct {
	EventsPerSecond  float64 `json:"eventsPerSecond"`
	TurnsPerSecond   float64 `json:"turnsPerSecond"`
	BytesPerSecond   float64 `json:"bytesPerSecond"`
	QueuedEvents     uint64  `json:"queuedEvents"`
	QueuedBytes      uint64  `json:"queuedBytes"`
	CommitSeconds    float64 `json:"commitSeconds"`
	CommitP99Seconds float64 `json:"commitP99Seconds"`
}

func loadOf(l *granaryv1.NodeLoad) *loadJSON {
	if l == nil {
		return nil
	}
	return &loadJSON{l.GetTurns(), l.GetResidentGrains(), l.GetResidentBytes(), l.GetDiskBytes(), l.GetRefusesEvents(),
		l.GetLoad(), l.GetCpu(), l.GetQueue(), shardLoadOf(l.GetWork()),
		l.GetMemoryBytes(), l.GetMemoryLimitBytes(), l.GetDiskFreeBytes(), l.GetDiskTotalBytes(), l.GetDiskReserveBytes()}
}

func shardLoadOf(l *granaryv1.ShardLoad) *shardLoadJSON {
	if l == nil {
		return nil
	}
	return &shardLoadJSON{l.GetEventsPerSecond(), l.GetTurnsPerSecond(), l.GetBytesPerSecond(), l.GetQueuedEvents(),
		l.GetQueuedBytes(), l.GetCommitSeconds(), l.GetCommitP99Seconds()}
}
