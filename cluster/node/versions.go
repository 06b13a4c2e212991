package node

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/internal/clusterversion"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// supportedVersions returns the newest versions in this binary.
func (n *Node) supportedVersions() placement.Versions {
	v := placement.Versions{Cluster: clusterversion.Latest, Kinds: map[string]uint32{}}
	for _, kind := range n.opts.Catalog.Kinds() {
		v.Kinds[kind.Name] = kind.Version
	}
	return v
}

// clusterVersion returns the version that every member supports.
func (n *Node) clusterVersion() uint32 {
	if n.cluster == nil {
		return clusterversion.Latest
	}
	if t := n.cluster.table.Load(); t != nil {
		return t.Active.ClusterVersion()
	}
	return clusterversion.Initial
}

// activeVersion returns the version of a kind that the cluster runs, or 0 if some member lacks the kind.
func (c *cluster) activeVersion(name string) uint32 {
	kind, _ := c.node.opts.Catalog.Kind(name)
	switch t := c.table.Load(); {
	case c.soleMember.Load():
		return kind.Version
	case t != nil && t.Active.Cluster != 0:
		return t.Active.Kinds[name]
	}
	return c.inferred.Version(kind)
}

// missingLogic describes an active kind version that this binary lacks, or returns "".
func (c *cluster) missingLogic() string {
	for _, kind := range c.node.opts.Catalog.Kinds() {
		version := c.activeVersion(kind.Name)
		if _, ok := kind.At(version); version != 0 && !ok {
			return fmt.Sprintf("the cluster runs version %d of kind %q, which is neither its Version nor in Earlier",
				version, kind.Name)
		}
	}
	return ""
}

// pendingUpgrade lists what this binary supports and the cluster has not activated, or returns "".
func (c *cluster) pendingUpgrade() string {
	var pending []string
	if c.node.clusterVersion() < clusterversion.Latest {
		pending = append(pending, fmt.Sprintf("cluster version %d", clusterversion.Latest))
	}
	for _, kind := range c.node.opts.Catalog.Kinds() {
		if c.activeVersion(kind.Name) < kind.Version {
			pending = append(pending, fmt.Sprintf("%s version %d", kind.Name, kind.Version))
		}
	}
	return strings.Join(pending, ", ")
}

// inferVersions asks the other members which kind versions they run, unless the meta group records them. It
// reports whether they are known.
func (c *cluster) inferVersions(ctx context.Context) bool {
	t := c.table.Load()
	if t.Active.Cluster != 0 {
		return true
	}
	var addresses []string
	for m := range t.Members() {
		if m.ID != c.node.id && m.Client != c.apiAddress {
			addresses = append(addresses, m.Client)
		}
	}
	return c.inferred.Ask(ctx, addresses, c.o.TLS.PeerCredentials())
}

// checkClusterVersion refuses a binary that cannot read what the cluster writes.
func checkClusterVersion(t *placement.Table, supported uint32) error {
	if supported >= t.Active.ClusterVersion() {
		return nil
	}
	return &transport.Refusal{Code: codes.FailedPrecondition, Reason: transport.OtherVersion,
		Message: fmt.Sprintf("the cluster version is %d and this binary supports up to %d: upgrade it",
			t.Active.ClusterVersion(), supported)}
}

// versionReports holds what each member last reported to the meta leader.
type versionReports struct {
	mu     sync.Mutex
	byNode map[uint64]versionReport
}

type versionReport struct {
	versions placement.Versions
	epoch    uint64
	at       time.Time
}

func (r *versionReports) record(from transport.Hello, v placement.Versions) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = map[uint64]versionReport{}
	}
	r.byNode[from.Node] = versionReport{versions: v, epoch: from.Epoch, at: time.Now()}
}

// supported ignores old reports, because a stopped node may return with another binary.
func (r *versionReports) supported(n *placement.Node) placement.Versions {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last := r.byNode[n.ID]; last.epoch == n.Epoch && time.Since(last.at) < 2*reportEvery {
		return last.versions
	}
	return placement.Versions{}
}

// activateVersions runs on the meta leader and activates what every member supports.
func (c *cluster) activateVersions(ctx context.Context) {
	c.supported.record(c.hello(), c.node.supportedVersions())
	if next := placement.NextVersions(c.table.Load(), c.supported.supported); next != nil {
		c.decide(ctx, &metav1.Command{What: &metav1.Command_SetVersions{SetVersions: next},
			Why: fmt.Sprintf("activate cluster version %d and the kind versions that every node has", next.Versions.Cluster)})
	}
}
