package membership

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"
)

// DefaultCluster is the name of a cluster that was not given one.
const DefaultCluster = "granary"

// ErrNoKey says that gossip would have no key where others can reach it. Without one, a node believes whoever reaches its
// port. Options.Insecure allows it.
var ErrNoKey = errors.New("no gossip key")

// Options say who this node is and where others are. Store, Epoch and Bind are needed.
type Options struct {
	Cluster string   // name, the same for all nodes; gossip of another name is ignored. Default DefaultCluster
	Keys    [][]byte // of gossip, see ReadKeys: all open, the first one closes. None needs Insecure, unless the node is alone
	// Insecure allows gossip without a key.
	Insecure bool
	// Encryption rotates the keys.
	Encryption Encryption

	Bind      string // HOST:PORT of the gossip port, TCP and UDP. Port 0 takes a free one; no host means all interfaces
	Advertise string // HOST or HOST:PORT where others reach it. Default: what it is bound to, or the machine's private address
	// Seeds are others to begin with, HOST:PORT each, this node itself allowed. A host's name is looked up at each try, and
	// all its addresses count.
	Seeds []string
	// Known are addresses where members were, as Remember got them from an earlier process; they serve like seeds. What is no
	// address among them is left out.
	Known []string
	// Remember is called with where members are, HOST:PORT each and 64 at most, sorted, when that is another list than it
	// was; never by two goroutines, and not after Close. While it runs the others hear nothing new of this node.
	Remember func(addresses []string)

	Store     string // id of the data folder, 32 hex digits
	Epoch     uint64 // how often the folder was started, from 1
	Node      uint64 // id in the cluster, 0 if it has none yet (SetNode)
	ClusterID uint64 // id of the cluster that the folder belongs to, 0 if to none (SetNode)
	Joins     bool   // it was started to join a cluster only; told while it belongs to none

	PeerAddress string // where other nodes reach this one, HOST:PORT
	APIAddress  string // where clients reach it, HOST:PORT
	Zone        string // what fails as one, may be empty
	Version     string // of Granary
	GOARCH      string // default: what this program is built for

	Logger *slog.Logger     // default slog.Default()
	Now    func() time.Time // default time.Now

	pace    pace                                                              // tests are in a hurry
	wrap    func(memberlist.NodeAwareTransport) memberlist.NodeAwareTransport // tests cut the network
	resolve func(ctx context.Context, host string) ([]netip.Addr, error)
}

// pace holds all times. What they are by default is what the package doc says.
type pace struct {
	probe        time.Duration // between two probes, and between two beats of the view
	probeTimeout time.Duration // until a probe is tried by other ways
	suspicion    int           // probes that memberlist waits before it holds dead who answered nobody, times log10 of the nodes
	gossip       time.Duration // between two messages of news
	deadGossip   time.Duration // how long the dead get news, too: they may not know that they are
	pushPull     time.Duration // between two exchanges of all that is known
	stream       time.Duration // for all that goes over a connection
	leave        time.Duration // for the news that this node leaves
	rejoinSoon   time.Duration // between two tries to join, the first ones
	rejoinLost   time.Duration // between the later ones while somebody is missed, or nobody else is there
	rejoinIdle   time.Duration // between the later ones otherwise
	lookup       time.Duration // of a seed's name
}

var steady = pace{
	probe: time.Second, probeTimeout: 500 * time.Millisecond, suspicion: 4, gossip: 200 * time.Millisecond,
	deadGossip: 30 * time.Second, pushPull: 30 * time.Second, stream: 3 * time.Second,
	leave: time.Second, rejoinSoon: time.Second, rejoinLost: 5 * time.Second, rejoinIdle: 30 * time.Second,
	lookup: 2 * time.Second,
}

// Check says what is wrong with the options, all of it, before anything is opened. That others can reach the node without
// a key is ErrNoKey.
func (o Options) Check() error {
	o = o.complete()
	var wrong []error
	bad := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if len(o.Cluster) > memberlist.LabelMaxSize || !utf8.ValidString(o.Cluster) {
		bad("invalid cluster name of %d bytes: must be UTF-8 and at most %d bytes", len(o.Cluster),
			memberlist.LabelMaxSize)
	}
	for i, k := range o.Keys {
		if err := memberlist.ValidateKey(k); err != nil {
			bad("gossip key %d is %d bytes; must be 16, 24 or 32", i+1, len(k))
		}
	}
	if b, err := hex.DecodeString(o.Store); err != nil || len(b) != storeBytes || strings.ToLower(o.Store) != o.Store {
		bad("store id %q is not %d hex digits", o.Store, 2*storeBytes)
	}
	if o.Epoch == 0 {
		bad("the boot epoch is 0; must be at least 1")
	}
	if o.Node > 1<<32-1 {
		bad("node id %d exceeds the maximum of %d", o.Node, uint32(1<<32-1))
	}
	host, _, err := splitHostPort(o.Bind, true)
	if err != nil {
		bad("gossip address %q: %w", o.Bind, err)
	}
	for _, s := range o.Seeds {
		if h, _, err := splitHostPort(s, false); err != nil {
			bad("seed %q: %w", s, err)
		} else if h == "" {
			bad("seed %q has no host", s)
		}
	}
	for _, a := range []struct{ name, value string }{{"zone", o.Zone}, {"version", o.Version}, {"processor", o.GOARCH},
		{"peer address", o.PeerAddress}, {"API address", o.APIAddress}} {
		if !utf8.ValidString(a.value) {
			bad("the %s %q is not UTF-8", a.name, a.value)
		}
	}
	if len(wrong) == 0 {
		if err := o.metadata().fits(); err != nil {
			bad("%w", err)
		}
	}
	if len(o.Keys) == 0 && o.Encryption.KeyFile == "" && !o.Insecure && len(wrong) == 0 {
		switch {
		case !Loopback(host):
			bad("%w: anyone who can reach %s could join; set a key or bind to 127.0.0.1", ErrNoKey, o.Bind)
		case len(o.Seeds)+len(o.Known) > 0:
			bad("%w: a joining node would trust any process that responds; set a key", ErrNoKey)
		}
	}
	return errors.Join(wrong...)
}

// complete fills in what has a default.
func (o Options) complete() Options {
	if o.Cluster == "" {
		o.Cluster = DefaultCluster
	}
	if o.GOARCH == "" {
		o.GOARCH = runtime.GOARCH
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.pace == (pace{}) {
		o.pace = steady
	}
	if o.resolve == nil {
		o.resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	return o
}

func (o Options) metadata() metadata {
	return metadata{store: o.Store, epoch: o.Epoch, node: o.Node, cluster: o.ClusterID, peer: o.PeerAddress, api: o.APIAddress,
		zone: o.Zone, version: o.Version, goarch: o.GOARCH, joins: o.Joins}
}

// Loopback says whether a host is this machine's own, which no other machine reaches: an address or "localhost".
func Loopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// splitHostPort takes an address apart; zero says whether port 0 is allowed.
func splitHostPort(s string, zero bool) (host string, port int, err error) {
	host, digits, err := net.SplitHostPort(s)
	if err != nil {
		return "", 0, errors.New("expected HOST:PORT")
	}
	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || n == 0 && !zero {
		return "", 0, fmt.Errorf("port %q is not a number from 1 to 65535", digits)
	}
	return host, int(n), nil
}

// bind is the address to listen at. Memberlist would take a name for all interfaces, so it is never given one.
func (o Options) bind(ctx context.Context) (ip string, port int, err error) {
	host, port, err := splitHostPort(o.Bind, true)
	if err != nil {
		return "", 0, err
	}
	if host == "" {
		return "0.0.0.0", port, nil
	}
	a, err := o.one(ctx, host)
	return a.String(), port, err
}

// advertise is where others reach the port. An empty address leaves it to memberlist: what it is bound to, or the machine's
// private address.
func (o Options) advertise(ctx context.Context, bound int) (ip string, port int, err error) {
	if o.Advertise == "" {
		if host, _, _ := splitHostPort(o.Bind, true); host == "::" {
			return "", 0, errors.New("an advertise address is required when binding to all IPv6 interfaces")
		}
		return "", 0, nil
	}
	host, port := o.Advertise, bound
	if h, p, err := splitHostPort(o.Advertise, false); err == nil {
		host, port = h, p
	}
	a, err := o.one(ctx, strings.Trim(host, "[]"))
	if err != nil {
		return "", 0, fmt.Errorf("advertise address: %w", err)
	}
	if a.IsUnspecified() {
		return "", 0, fmt.Errorf("advertise address: %s is not reachable by other nodes", a)
	}
	return a.String(), port, nil
}

// one is the address of a host, the IPv4 one if it has several.
func (o Options) one(ctx context.Context, host string) (netip.Addr, error) {
	if a, err := netip.ParseAddr(host); err == nil {
		return a.Unmap(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.pace.lookup)
	defer cancel()
	all, err := o.resolve(ctx, host)
	if err != nil {
		return netip.Addr{}, err
	}
	for _, a := range all {
		if a.Unmap().Is4() {
			return a.Unmap(), nil
		}
	}
	if len(all) == 0 {
		return netip.Addr{}, fmt.Errorf("%s does not resolve to an address", host)
	}
	return all[0], nil
}
