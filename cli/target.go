package cli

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
	"github.com/granary-dev/granary/internal/network"
)

// defaultTarget is where `granary dev` listens when not told otherwise.
const defaultTarget = "127.0.0.1:7080"

// Target holds the flags by which a client command finds its node.
type Target struct {
	Addresses   []string
	first       int // which of them is called first
	Timeout     time.Duration
	Credentials client.Credentials
	Multiplex   bool
}

// AddTo gives a command, and those below it, the flags.
func (t *Target) AddTo(cmd *cobra.Command) {
	t.Addresses = []string{defaultTarget}
	cmd.PersistentFlags().Var((*hostPorts)(&t.Addresses), "target", "API address of a node, or a comma-separated list")
	t.Timeout = 10 * time.Second
	cmd.PersistentFlags().Var((*PositiveDuration)(&t.Timeout), "timeout", "timeout for each request")
	bindEnv(cmd.PersistentFlags(), "target")
	addCredentialFlags(cmd.PersistentFlags(), &t.Credentials)
}

// PositiveDuration is the value of a flag that is how long to wait. Whoever waits for no time gets no answer, whatever
// is there.
type PositiveDuration time.Duration

// String is part of pflag.Value.
func (t *PositiveDuration) String() string { return time.Duration(*t).String() }

// Type is part of pflag.Value.
func (t *PositiveDuration) Type() string { return "duration" }

// Set is part of pflag.Value.
func (t *PositiveDuration) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil {
		return err
	}
	if d <= 0 {
		return errors.New("want a positive duration")
	}
	*t = PositiveDuration(d)
	return nil
}

// connection is one to a node, or to a cluster.
type connection interface {
	grpc.ClientConnInterface
	GetState() connectivity.State
	Close() error
}

// Conn is a connection to a node that remembers why it could not be made.
type Conn struct {
	connection
	Target  string
	Timeout time.Duration
	dialed  atomic.Pointer[error]
	reached atomic.Bool // it was connected at some time
}

// Dial prepares a connection. It is made at the first call, and an address where nobody listens fails that call at
// once: a person is told sooner than a program would give up.
func (t *Target) Dial() (*Conn, error) { return t.dialWith(grpc.WithDisableRetry()) }

// DialRetrying prepares a connection whose calls follow the published retry policy.
func (t *Target) DialRetrying() (*Conn, error) { return t.dialWith() }

func (t *Target) dialWith(options ...grpc.DialOption) (*Conn, error) {
	return t.connect(func(to string, common []grpc.DialOption) (connection, error) {
		if len(t.Addresses) == 1 {
			// passthrough leaves looking the host up to the dialer, whose errors can be told.
			to = "passthrough:///" + to
		}
		return client.Dial(to, append(options, common...)...)
	})
}

// DialCluster prepares a connection to the cluster that the targets are of. It goes on with any node when they are
// gone.
func (t *Target) DialCluster() (*Conn, error) {
	return t.connect(func(to string, common []grpc.DialOption) (connection, error) {
		return client.DialCluster(strings.Split(to, ","), common...)
	})
}

// connect prepares a connection by a way to make one.
func (t *Target) connect(dial func(to string, common []grpc.DialOption) (connection, error)) (*Conn, error) {
	n := &Conn{Target: (*hostPorts)(&t.Addresses).from(t.first), Timeout: t.Timeout}
	common, err := t.Credentials.DialOptions()
	if err != nil {
		return nil, Fail("check the credential flags and their GRANARY_ variables", "load credentials: %w", err)
	}
	conn, err := dial(n.Target, append(common, grpc.WithContextDialer(n.dialContext), client.Multiplex(t.Multiplex)))
	if err != nil {
		return nil, Fail("granary --help", "invalid target %s: %w", n.Target, err)
	}
	n.connection = conn
	return n, nil
}

func (n *Conn) dialContext(ctx context.Context, address string) (net.Conn, error) {
	conn, err := network.Dial(ctx, address)
	if err != nil {
		n.dialed.Store(&err)
		return nil, err
	}
	n.dialed.Store(nil)
	n.reached.Store(true)
	return conn, nil
}

// lastDialError is why the last attempt to connect failed, nil if it did not.
func (n *Conn) lastDialError() error {
	if err := n.dialed.Load(); err != nil {
		return *err
	}
	return nil
}

func (n *Conn) connected() bool { return n.GetState() == connectivity.Ready }

// WithTimeout limits a call whose error the caller maps itself.
func (n *Conn) WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, n.Timeout)
}

// DialSeveral makes connections for a load, after a call has shown that a node answers. Each begins with another
// target, and goes on with another node when that one dies.
func (t *Target) DialSeveral(ctx context.Context, what string, n int, dial func(*Target) (*Conn, error)) ([]*Conn,
	error) {
	const most = 8
	if _, err := FetchKinds(ctx, t.Call(what)); err != nil {
		return nil, err
	}
	var conns []*Conn
	for i := range min(n, most) {
		to := *t
		to.first = i
		conn, err := dial(&to)
		if err != nil {
			CloseAll(conns)
			return nil, err
		}
		conns = append(conns, conn)
	}
	return conns, nil
}

// CloseAll closes the connections of [Target.DialSeveral].
func CloseAll(conns []*Conn) {
	for _, c := range conns {
		_ = c.Close() // nothing is in flight
	}
}

// CheckAddress returns an error unless text is HOST:PORT.
func CheckAddress(text string) error {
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
		if err := CheckAddress(one); err != nil {
			return err
		}
		list = append(list, one)
	}
	*h = list
	return nil
}
