package archiver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// chunkBytes is the most that one call reads.
const chunkBytes = 1 << 20

var errNotOnPeer = fmt.Errorf("on a peer: %w", archive.ErrNotFound)

// Serve answers another member.
func (a *Archiver) Serve(ctx context.Context, from uint64, q *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error) {
	switch {
	case q.Inventory != nil:
		return &peerv1.ArchiveResponse{Inventory: a.inventory(q.Inventory)}, nil
	case q.Hold != nil:
		return a.hold(ctx, from, segment.Info{Name: q.Hold.Name, Size: q.Hold.Size, Checksum: q.Hold.Checksum})
	case q.Read != nil:
		return a.read(ctx, q.Read)
	case (q.Check != nil || q.Abandon != nil) && len(a.members()) == 0:
		return nil, errors.New("the node has not received the placement yet")
	case q.Check != nil:
		return a.check(ctx, segment.Info{Name: q.Check.Name, Size: q.Check.Size, Checksum: q.Check.Checksum})
	case q.Abandon != nil:
		return a.abandon(ctx, q.Abandon.Shard, q.Abandon.GetRequest())
	}
	return nil, errors.New("unknown archive operation")
}

// call is Config.Call for any member, including this one.
func (a *Archiver) call(ctx context.Context, node uint64, q *peerv1.ArchiveRequest) (*peerv1.ArchiveResponse, error) {
	if node == a.cfg.Node {
		return a.Serve(ctx, node, q)
	}
	return a.cfg.Call(ctx, node, q)
}

func holdRequest(s segment.Info) *peerv1.ArchiveRequest {
	return &peerv1.ArchiveRequest{Hold: &peerv1.SegmentObject{Name: s.Name, Size: s.Size, Checksum: s.Checksum}}
}

func (a *Archiver) hold(ctx context.Context, from uint64, info segment.Info) (*peerv1.ArchiveResponse, error) {
	if _, ok := layout.Parse(info.Name); !ok {
		return nil, fmt.Errorf("invalid segment name %q", info.Name)
	}
	o, err := a.tiers.Stat(ctx, info.Name)
	switch {
	case layout.IsLocal(info.Name) && (err != nil || segment.Verify(ctx, a.cfg.Local, info) != nil):
		a.suspect(info.Name)
		err = a.fetch(ctx, from, info)
	case err == nil && o.Size == info.Size:
		a.setCopy(info.Name, held)
	case err == nil || a.cfg.Shared == nil || errors.Is(err, archive.ErrNotFound):
		return &peerv1.ArchiveResponse{NotFound: true}, nil
	}
	return &peerv1.ArchiveResponse{}, err
}

func (a *Archiver) read(ctx context.Context, q *peerv1.SegmentRange) (*peerv1.ArchiveResponse, error) {
	if !layout.IsLocal(q.Name) || q.Offset < 0 || q.Length < 0 || q.Length > chunkBytes {
		return nil, fmt.Errorf("invalid read of %d bytes at offset %d of %q", q.Length, q.Offset, q.Name)
	}
	if a.copyOf(q.Name) == missing {
		return &peerv1.ArchiveResponse{NotFound: true}, nil
	}
	r, err := a.cfg.Local.Get(ctx, q.Name, q.Offset, q.Length)
	if errors.Is(err, archive.ErrNotFound) {
		return &peerv1.ArchiveResponse{NotFound: true}, nil
	} else if err != nil {
		return nil, err
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	return &peerv1.ArchiveResponse{Data: data}, err
}

// fetch copies a segment from a peer. Only an intact copy is stored.
func (a *Archiver) fetch(ctx context.Context, node uint64, info segment.Info) error {
	if err := a.roomForCopy(info); err != nil {
		return err
	}
	src, err := a.readPeer(ctx, node, info.Name, 0, -1)
	if err != nil {
		return err
	}
	if err := a.cfg.Admit(ctx, true, int(info.Size)); err != nil {
		return err
	}
	if err := a.store(ctx, info, segment.Checked(src, info)); err != nil {
		return err
	}
	a.setCopy(info.Name, held)
	a.Fetched.Add(1)
	return nil
}

func (a *Archiver) peers() []uint64 {
	return slices.DeleteFunc(a.members(), func(node uint64) bool { return node == a.cfg.Node })
}

// readPeer is [archive.Store.Get] on another node.
func (a *Archiver) readPeer(ctx context.Context, node uint64, name string, offset, length int64) (io.Reader, error) {
	if length < 0 {
		length = math.MaxInt64
	}
	r := &chunkReader{next: func() ([]byte, error) {
		q := &peerv1.SegmentRange{Name: name, Offset: offset, Length: min(length, chunkBytes)}
		response, err := a.cfg.Call(ctx, node, &peerv1.ArchiveRequest{Read: q})
		n := int64(len(response.GetData()))
		switch offset, length = offset+n, length-n; {
		case err != nil:
			return nil, fmt.Errorf("%w: %s on node %d: %w", archive.ErrUnavailable, name, node, err)
		case response.NotFound:
			return nil, errNotOnPeer
		case n < q.Length || length <= 0:
			return response.Data, io.EOF
		}
		return response.Data, nil
	}}
	if r.data, r.err = r.next(); r.err != nil && r.err != io.EOF { //nolint:errorlint // a wrapped EOF is a failed call
		return nil, r.err
	}
	return r, nil
}

type chunkReader struct {
	next func() ([]byte, error)
	data []byte
	err  error
}

func (r *chunkReader) Read(p []byte) (int, error) {
	for len(r.data) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.data, r.err = r.next()
	}
	n := copy(p, r.data)
	r.data = r.data[n:]
	return n, nil
}

// Store returns the store for readers. It reads from a peer what this node has no intact copy of.
func (a *Archiver) Store() archive.Store { return readerStore{a.tiers, a} }

type readerStore struct {
	layout.Tiers
	archiver *Archiver
}

// Suspect is called by package segment when it finds corruption.
func (s readerStore) Suspect(name string) {
	if of, ok := layout.SegmentOf(name); ok {
		s.archiver.suspectColumns(of)
	} else {
		s.archiver.suspect(name)
	}
}

func (s readerStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	a := s.archiver
	own, err := s.Tiers.Get(ctx, name, offset, length)
	if _, derived := layout.SegmentOf(name); derived {
		return own, err
	}
	if errors.Is(err, archive.ErrNotFound) {
		a.suspect(name)
	}
	if state := a.copyOf(name); !layout.IsLocal(name) || err == nil && state != suspected && state != missing {
		return own, err
	}
	a.suspect(name)
	for _, node := range a.peers() {
		r, failed := a.readPeer(ctx, node, name, offset, length)
		if failed == nil {
			if err == nil {
				_ = own.Close()
			}
			return io.NopCloser(r), nil
		}
		if err != nil && !errors.Is(failed, errNotOnPeer) {
			err = failed // the segment is not known to be lost
		}
	}
	return own, err // blocks have checksums, so the intact ones of a corrupt copy are still of use
}
