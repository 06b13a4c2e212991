package commands

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/granary-dev/granary/client"
)

// defaultTarget is where `granary dev` listens when not told otherwise.
const defaultTarget = "127.0.0.1:7080"

// target holds the flags by which a client command finds its node.
type target struct {
	address     []string
	first       int // which of them is called first
	timeout     time.Duration
	credentials client.Credentials
	multiplex   bool
}

// addTo gives a command, and those below it, the flags.
func (t *target) addTo(cmd *cobra.Command) {
	t.address = []string{defaultTarget}
	cmd.PersistentFlags().Var((*hostPorts)(&t.address), "target", "API address of a node, or a comma-separated list")
	t.timeout = 10 * time.Second
	cmd.PersistentFlags().Var((*timeout)(&t.timeout), "timeout", "timeout for each request")
	bindEnv(cmd.PersistentFlags(), "target")
	addCredentialFlags(cmd.PersistentFlags(), &t.credentials)
}

// timeout is the value of a flag that is how long to wait. Whoever waits for no time gets no answer, whatever is there.
type timeout time.Duration

// String is part of pflag.Value.
func (t *timeout) String() string { return time.Duration(*t).String() }

// Type is part of pflag.Value.
func (t *timeout) Type() string { return "duration" }

// Set is part of pflag.Value.
func (t *timeout) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil {
		return err
	}
	if d <= 0 {
		return errors.New("want a positive duration")
	}
	*t = timeout(d)
	return nil
}

// connection is one to a node, or to a cluster.
type connection interface {
	grpc.ClientConnInterface
	GetState() connectivity.State
	Close() error
}

// nodeConn is a connection to a node that remembers why it could not be made.
type nodeConn struct {
	connection
	target  string
	timeout time.Duration
	dialed  atomic.Pointer[error]
	reached atomic.Bool // it was connected at some time
}

// dial prepares a connection. It is made at the first call, and an address where nobody listens fails that call at once:
// a person is told sooner than a program would give up.
func (t *target) dial() (*nodeConn, error) { return t.dialWith(grpc.WithDisableRetry()) }

// dialPatient prepares a connection whose calls follow the published retry policy.
func (t *target) dialPatient() (*nodeConn, error) { return t.dialWith() }

func (t *target) dialWith(options ...grpc.DialOption) (*nodeConn, error) {
	return t.connect(func(to string, common []grpc.DialOption) (connection, error) {
		if len(t.address) == 1 {
			// passthrough leaves looking the host up to the dialer, whose errors can be told.
			to = "passthrough:///" + to
		}
		return client.Dial(to, append(options, common...)...)
	})
}

// dialCluster prepares a connection to the cluster that the targets are of. It goes on with any node when they are gone.
func (t *target) dialCluster() (*nodeConn, error) {
	return t.connect(func(to string, common []grpc.DialOption) (connection, error) {
		return client.DialCluster(strings.Split(to, ","), common...)
	})
}

// connect prepares a connection by a way to make one.
func (t *target) connect(dial func(to string, common []grpc.DialOption) (connection, error)) (*nodeConn, error) {
	n := &nodeConn{target: (*hostPorts)(&t.address).from(t.first), timeout: t.timeout}
	common, err := t.credentials.DialOptions()
	if err != nil {
		return nil, failed("check the credential flags and their GRANARY_ variables", "load credentials: %w", err)
	}
	conn, err := dial(n.target, append(common, grpc.WithContextDialer(n.dialContext), client.Multiplex(t.multiplex)))
	if err != nil {
		return nil, failed("granary --help", "invalid target %s: %w", n.target, err)
	}
	n.connection = conn
	return n, nil
}

func (n *nodeConn) dialContext(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		n.dialed.Store(&err)
		return nil, err
	}
	n.dialed.Store(nil)
	n.reached.Store(true)
	return conn, nil
}

// lastDialError is why the last attempt to connect failed, nil if it did not.
func (n *nodeConn) lastDialError() error {
	if err := n.dialed.Load(); err != nil {
		return *err
	}
	return nil
}

func (n *nodeConn) connected() bool { return n.GetState() == connectivity.Ready }

// withTimeout limits a call whose error the caller maps itself.
func (n *nodeConn) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, n.timeout)
}

// dialSeveral makes connections for a load, after a call has shown that a node answers. Each begins with another target, and
// goes on with another node when that one dies.
func (t *target) dialSeveral(ctx context.Context, what string, n int, dial func(*target) (*nodeConn, error)) ([]*nodeConn, error) {
	const most = 8
	if _, err := fetchKinds(ctx, t.call(what)); err != nil {
		return nil, err
	}
	var conns []*nodeConn
	for i := range min(n, most) {
		to := *t
		to.first = i
		conn, err := dial(&to)
		if err != nil {
			closeAll(conns)
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

func closeAll(conns []*nodeConn) {
	for _, c := range conns {
		_ = c.Close() // nothing is in flight
	}
}

// checkAddress returns an error unless text is HOST:PORT.
func checkAddress(text string) error {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return fmt.Errorf("want HOST:PORT, for example %s", defaultTarget)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" {
		return fmt.Errorf("want a host and a port from 1 to 65535, for example %s", defaultTarget)
	}
	return nil
}

// hostPorts is the value of a flag that names places to call, of which any will do.
type hostPorts []string

// String is part of pflag.Value.
func (h *hostPorts) String() string { return h.from(0) }

// from is the list that begins with the i-th, counted round.
func (h *hostPorts) from(i int) string {
	var list []string
	for n := range *h {
		list = append(list, (*h)[(i+n)%len(*h)])
	}
	return strings.Join(list, ",")
}

// Type is part of pflag.Value.
func (h *hostPorts) Type() string { return "HOST:PORT" }

// Set is part of pflag.Value.
func (h *hostPorts) Set(text string) error {
	var list hostPorts
	for one := range strings.SplitSeq(text, ",") {
		one = strings.TrimSpace(one)
		if err := checkAddress(one); err != nil {
			return err
		}
		list = append(list, one)
	}
	*h = list
	return nil
}
