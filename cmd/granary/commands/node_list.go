package commands

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// nodeCommand is `granary node`.
func (a *app) nodeCommand() *cobra.Command {
	t := &target{}
	cmd := &cobra.Command{
		Use:     "node",
		Short:   "List and drain nodes, and control demo nodes",
		Example: "  granary node ls",
	}
	t.addTo(cmd)
	return a.group(cmd, a.nodeListCommand(t), a.nodeDrainCommand(t), a.nodeAddCommand(), a.nodeKillCommand(), a.nodeRestartCommand())
}

func (a *app) nodeListCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List nodes",
		Long: `Lists nodes as seen by the target node. HELD counts a node's replicas and LED the shards it leads.
Narrow terminals omit some columns.

JSON output, one object per line: id, name, status (up, suspect or down), since, apiAddress, peerAddress,
gossipAddress, zone, version, goarch, bootEpoch, shardsHeld, shardsLed, drain (under_way or over) and, if known,
load (turns, residentGrains, residentBytes, diskBytes, refusesEvents, memoryBytes, memoryLimitBytes,
diskFreeBytes, diskTotalBytes, diskReserveBytes; the fractions load, cpu and queue; and work, like a shard's
load).`,
		Example: `  granary node ls
  granary node ls -o json | jq -r 'select(.status != "up").id'`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.listNodes(cmd.Context(), t)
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
	Load          *loadJSON `json:"load,omitempty"`
}

func nodeOf(n *granaryv1.Node) nodeJSON {
	drain := ""
	if s := n.GetDrain(); s != granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED {
		drain = drainName(s)
	}
	return nodeJSON{n.GetId(), n.GetName(), enumName(n.GetStatus().String(), "NODE_STATUS_"), jsonTime(n.GetSince()), n.GetApiAddress(), n.GetPeerAddress(),
		n.GetGossipAddress(), n.GetZone(), n.GetVersion(), n.GetGoarch(), n.GetBootEpoch(), n.GetShardsHeld(), n.GetShardsLed(), drain, loadOf(n.GetLoad())}
}

// nodes asks for all nodes.
func (n *nodeConn) nodes(ctx context.Context, asked string) ([]*granaryv1.Node, error) {
	ctx, cancel := n.call(ctx)
	defer cancel()
	got, err := granaryv1.NewClusterServiceClient(n).ListNodes(ctx, &granaryv1.ListNodesRequest{})
	if err != nil {
		return nil, n.callFailure(asked, err)
	}
	return got.GetNodes(), nil
}

func (a *app) listNodes(ctx context.Context, t *target) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	nodes, err := conn.nodes(ctx, "node ls")
	if err != nil {
		return err
	}
	table := a.newTable(">NODE", "NAME", "STATUS", "API", ">HELD", ">LED", "?ZONE", "?SINCE", "?VERSION", "?PEER", "?GOSSIP", ">?DISK")
	for _, n := range nodes {
		status, disk := enumName(n.GetStatus().String(), "NODE_STATUS_"), "-"
		if l := n.GetLoad(); l != nil {
			disk = bytesText(l.GetDiskBytes())
			if l.GetRefusesEvents() {
				status += ", refusing events"
			}
		}
		status += map[granaryv1.DrainState]string{granaryv1.DrainState_DRAIN_STATE_UNDER_WAY: ", draining", granaryv1.DrainState_DRAIN_STATE_OVER: ", drained"}[n.GetDrain()]
		if a.format == formatJSON {
			err = a.printJSONLine(nodeOf(n))
		} else {
			since := "-"
			if s := n.GetSince(); s != nil {
				since = s.AsTime().UTC().Format("2006-01-02T15:04:05Z")
			}
			err = table.row(fmt.Sprint(n.GetId()), dash(n.GetName()), status, dash(n.GetApiAddress()), count(n.GetShardsHeld()), count(n.GetShardsLed()),
				dash(n.GetZone()), since, dash(n.GetVersion()), dash(n.GetPeerAddress()), dash(n.GetGossipAddress()), disk)
		}
		if err != nil {
			return err
		}
	}
	return table.flush()
}

// dash is what stands in a table for nothing.
func dash(s string) string { return cmp.Or(s, "-") }

// bytesText is an amount of memory or disk for people.
func bytesText(n uint64) string {
	for _, u := range []struct {
		bytes float64
		name  string
	}{{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if float64(n) >= u.bytes {
			return digits(float64(n)/u.bytes) + " " + u.name
		}
	}
	return fmt.Sprintf("%d B", n)
}
