package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// socket is the door of a running fleet, in its folder: only who may look into that can ask.
const socket = "control.sock"

// Refused is what cannot be done as things are; nothing was changed.
type Refused struct{ Why string }

func (r *Refused) Error() string { return r.Why }

// State of a node, as another process is told.
type State struct {
	Name    string `json:"name"`
	PID     int    `json:"pid"`
	Listen  string `json:"listen"`
	Config  string `json:"config"`
	DataDir string `json:"dataDir"`
	Log     string `json:"log"`
	// Ended tells how the process ended; empty while it runs.
	Ended string `json:"ended,omitempty"`
}

// State of the node now.
func (n *Node) State() State {
	how, _ := n.Ended()
	return State{n.Name, n.PID(), n.API, n.Config, n.Data, n.Log, how}
}

// Serve lets other processes ask for nodes, until close is called.
func (f *Fleet) Serve() (closeDoor func(), err error) {
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "unix", filepath.Join(f.o.Dir, socket))
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /nodes", func(w http.ResponseWriter, _ *http.Request) {
		var all []State
		for _, n := range f.Nodes() {
			all = append(all, n.State())
		}
		reply(w, all, nil)
	})
	mux.HandleFunc("POST /add", func(w http.ResponseWriter, r *http.Request) {
		n, err := f.Add(r.Context())
		replyNode(w, n, err)
	})
	mux.HandleFunc("POST /nodes/{name}/{what}", func(w http.ResponseWriter, r *http.Request) {
		n := f.Named(r.PathValue("name"))
		if n == nil {
			reply(w, nil, &Refused{"unknown node name"})
			return
		}
		switch r.PathValue("what") {
		case "kill":
			replyNode(w, n, n.Kill())
		case "restart":
			replyNode(w, n, f.Restart(n))
		default:
			http.NotFound(w, r)
		}
	})
	s := &http.Server{Handler: mux, ReadHeaderTimeout: time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(l) // until it is closed
	}()
	return func() {
		_ = s.Close()
		<-done
	}, nil
}

func replyNode(w http.ResponseWriter, n *Node, err error) {
	if err != nil {
		reply(w, nil, err)
		return
	}
	reply(w, n.State(), nil)
}

func reply(w http.ResponseWriter, v any, err error) {
	var refused *Refused
	switch {
	case errors.As(err, &refused):
		http.Error(w, refused.Why, http.StatusConflict)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(v) // who has gone needs none
	}
}

// Control asks a fleet that another process runs.
type Control struct {
	// Dir of the fleet.
	Dir    string
	client http.Client
}

// NewControl of the fleet in a folder. Whether it runs shows at the first question.
func NewControl(dir string) *Control {
	c := &Control{Dir: dir}
	c.client.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", filepath.Join(dir, socket))
	}}
	return c
}

// Running are the fleets that run in folders of a pattern.
func Running(ctx context.Context, pattern string) (all []*Control, err error) {
	doors, err := filepath.Glob(filepath.Join(pattern, socket))
	if err != nil {
		return nil, err
	}
	for _, door := range doors {
		c := NewControl(filepath.Dir(door))
		if _, err := c.Nodes(ctx); err == nil { // one that was killed left its folder
			all = append(all, c)
		}
	}
	return all, ctx.Err()
}

// Nodes of the fleet, those that have ended too.
func (c *Control) Nodes(ctx context.Context) (all []State, err error) {
	return all, c.ask(ctx, http.MethodGet, "/nodes", &all)
}

// Add starts one more node.
func (c *Control) Add(ctx context.Context) (s State, err error) {
	return s, c.ask(ctx, http.MethodPost, "/add", &s)
}

// Kill ends a node at once.
func (c *Control) Kill(ctx context.Context, name string) (s State, err error) {
	return s, c.ask(ctx, http.MethodPost, "/nodes/"+name+"/kill", &s)
}

// Restart ends a node in order, if it runs, and starts it.
func (c *Control) Restart(ctx context.Context, name string) (s State, err error) {
	return s, c.ask(ctx, http.MethodPost, "/nodes/"+name+"/restart", &s)
}

// ask the fleet. What it refuses is a *[Refused]; that nobody runs it is of [os.ErrNotExist].
func (c *Control) ask(ctx context.Context, method, path string, answer any) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://fleet"+path, http.NoBody)
	if err != nil {
		return err
	}
	a, err := c.client.Do(r)
	if err != nil {
		var not *net.OpError
		if errors.As(err, &not) && not.Op == "dial" {
			return fmt.Errorf("no demo is running in %s: %w", c.Dir, os.ErrNotExist)
		}
		return err
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	switch why := string(bytes.TrimSpace(b)); {
	case err != nil:
		return err
	case a.StatusCode == http.StatusConflict:
		return &Refused{why}
	case a.StatusCode != http.StatusOK:
		return errors.New(why)
	}
	return json.Unmarshal(b, answer)
}
