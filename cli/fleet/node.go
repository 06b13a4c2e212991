package fleet

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"
)

// Node is one of a fleet, which may have run several times.
type Node struct {
	// Name that the node has in its cluster: demo-a, demo-b and so on. Letters, since the cluster numbers its nodes itself.
	Name string
	// API, Peer and Gossip are the HOST:PORT that it listens at.
	API, Peer, Gossip string
	// Data is its folder, Config its configuration file, and Log the file with all that it says.
	Data, Config, Log string

	mu   sync.Mutex
	life *life // the last; nil before the first
}

// newNode is the one behind so many others. It has three ports.
func newNode(dir string, behind int, ports []string) *Node {
	name := ""
	for i := behind; i >= 0; i = i/26 - 1 { // a to z, aa, ab …
		name = string(rune('a'+i%26)) + name
	}
	name = "demo-" + name
	base := filepath.Join(dir, name)
	return &Node{Name: name, API: ports[0], Peer: ports[1], Gossip: ports[2], Data: base, Config: base + ".yaml", Log: base + ".log"}
}

// life is one process of a node.
type life struct {
	cmd  *exec.Cmd
	gone chan struct{} // closed when it has ended
	how  string        // it ended; read behind gone

	mu    sync.Mutex
	asked bool // to end
}

// begin starts the process of a node that has none.
func (n *Node) begin(cmd *exec.Cmd) (*life, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.life != nil {
		select {
		case <-n.life.gone:
		default:
			return nil, &Refused{n.Name + " is already running"}
		}
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	n.life = &life{cmd: cmd, gone: make(chan struct{})}
	return n.life, nil
}

// wait for the end of a process, and tell whether somebody asked for it.
func (l *life) wait() (asked bool) {
	_ = l.cmd.Wait() // how it ended is in its state
	l.how = l.cmd.ProcessState.String()
	close(l.gone)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.asked
}

func (n *Node) last() *life {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.life
}

// PID of the last process; 0 before it was started.
func (n *Node) PID() int {
	if l := n.last(); l != nil {
		return l.cmd.Process.Pid
	}
	return 0
}

// Ended tells whether the last process has ended, and how.
func (n *Node) Ended() (how string, ended bool) {
	l := n.last()
	if l == nil {
		return "", false
	}
	select {
	case <-l.gone:
		return l.how, true
	default:
		return "", false
	}
}

// signal sends something to the process, if there is one, and notes that its end is meant.
func (n *Node) signal(send func(*os.Process) error) *life {
	l := n.last()
	if l == nil {
		return nil
	}
	l.mu.Lock()
	l.asked = true
	l.mu.Unlock()
	_ = send(l.cmd.Process) // one that is gone needs none
	return l
}

// end lets the process end, kills it when it takes too long, and returns when it is gone.
func (n *Node) end(send func(*os.Process) error, patience time.Duration) {
	l := n.signal(send)
	if l == nil {
		return
	}
	select {
	case <-l.gone:
	case <-time.After(patience):
		_ = l.cmd.Process.Kill()
		<-l.gone
	}
}

// Kill ends the process at once, as a power cut would.
func (n *Node) Kill() error {
	if how, ended := n.Ended(); ended {
		return &Refused{fmt.Sprintf("%s is not running: %s", n.Name, how)}
	}
	n.end((*os.Process).Kill, time.Minute)
	return nil
}

// LastWords are the last lines of what a node said.
func (n *Node) LastWords() string {
	const most = 2048
	b, err := os.ReadFile(n.Log)
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-most):])
}
