package baseline

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// Server is a running pipeline.
type Server struct {
	// Address at which it serves BaselineService.
	Address string
	// PID of its process; 0 if it runs in this one.
	PID int

	in   io.WriteCloser
	out  *bufio.Reader
	wait func() error
	dir  string // to remove
}

// maxStores bounds memory: each store has its own memtables and cache.
const maxStores = 7

// Start starts a server as the options Server, Dir and Stores say.
func Start(ctx context.Context, o Options) (*Server, error) {
	if o = o.withDefaults(); o.Stores < 1 || o.Stores > maxStores {
		return nil, fmt.Errorf("stores must be 1 to %d, got %d", maxStores, o.Stores)
	}
	s := &Server{}
	if o.Dir == "" {
		dir, err := os.MkdirTemp("", "granary-baseline-")
		if err != nil {
			return nil, err
		}
		s.dir, o.Dir = dir, dir
	}
	var err error
	if len(o.Server) == 0 {
		s.startHere(ctx, ServeOptions{Dir: o.Dir, Stores: o.Stores})
	} else {
		err = s.startProcess(ctx, o)
	}
	if err == nil {
		var line string
		if line, err = s.out.ReadString('\n'); err != nil {
			err = fmt.Errorf("the server did not report its listen address: %w", errors.Join(err, s.Stop()))
		}
		s.Address = strings.TrimSpace(line)
	}
	if err != nil {
		return nil, errors.Join(err, s.removeDir())
	}
	return s, nil
}

func (s *Server) removeDir() error {
	if s.dir == "" {
		return nil
	}
	return os.RemoveAll(s.dir)
}

func (s *Server) startProcess(ctx context.Context, o Options) error {
	args := append(slices.Clone(o.Server[1:]), o.Dir)
	if o.Stores > 1 {
		args = append(args, "--stores", strconv.Itoa(o.Stores))
	}
	cmd := exec.CommandContext(ctx, o.Server[0], args...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	s.PID, s.in, s.out, s.wait = cmd.Process.Pid, in, bufio.NewReader(out), cmd.Wait
	return nil
}

func (s *Server) startHere(ctx context.Context, o ServeOptions) {
	inRead, inWrite := io.Pipe()
	outRead, outWrite := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		err := Serve(ctx, o, inRead, outWrite)
		inRead.CloseWithError(io.ErrClosedPipe)
		outWrite.CloseWithError(io.EOF)
		ended <- err
	}()
	s.in, s.out, s.wait = inWrite, bufio.NewReader(outRead), func() error { return <-ended }
}

// Stop ends the server's input and waits for the server.
func (s *Server) Stop() error {
	s.in.Close()
	return errors.Join(s.wait(), s.removeDir())
}

// Totals returns the state of every entity by its [Hash].
func (s *Server) Totals() (totals map[uint64]Total, err error) {
	err = s.ask("totals", &totals)
	return totals, err
}

func (s *Server) ask(question string, answer any) error {
	if _, err := fmt.Fprintln(s.in, question); err != nil {
		return err
	}
	line, err := s.out.ReadBytes('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, answer)
}
