// Package s3 implements [archive.Store] on Amazon S3 and compatible servers.
package s3

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/granary-dev/granary/persistence/archive"
)

const (
	dialTimeout = 5 * time.Second
	// stallTimeout ends a request that makes no progress.
	stallTimeout = 30 * time.Second
)

type store struct {
	client         *minio.Client
	bucket, prefix string
	maxBuffered    int64
	retryFor       time.Duration
	reached        atomic.Bool // the server has answered a request
}

// Open returns the store at s3://bucket/prefix without contacting it. getenv supplies the AWS_ variables. After a
// transient failure, an operation is tried three times in all, and further until retryFor has passed.
func Open(location string, getenv func(string) string, retryFor time.Duration) (archive.Store, error) {
	return open(location, getenv, retryFor, stallTimeout)
}

func open(location string, getenv func(string) string, retryFor, stall time.Duration) (archive.Store, error) {
	c, err := parseConfig(location, getenv)
	if err != nil {
		return nil, err
	}
	transport, err := minio.DefaultTransport(c.options.Secure)
	if err != nil {
		return nil, err
	}
	transport.IdleConnTimeout = stall / 2
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn, stall}, nil
	}
	c.options.Transport = transport
	s, err := newStore(c, retryFor)
	if err != nil {
		return nil, err
	}
	return s, nil
}

func newStore(c config, retryFor time.Duration) (*store, error) {
	c.options.MaxRetries = 1 // see retry
	client, err := minio.New(c.host, &c.options)
	if err != nil {
		return nil, fmt.Errorf("invalid S3 endpoint: %w", err)
	}
	// minio-go defaults to dual-stack hosts, which VPC endpoints and egress rules often do not cover.
	client.SetS3EnableDualstack(c.dualStack)
	return &store{client: client, bucket: c.bucket, prefix: c.prefix, maxBuffered: maxBuffered, retryFor: retryFor}, nil
}

// watchedConn times out when neither direction makes progress.
type watchedConn struct {
	net.Conn
	timeout time.Duration
}

func (c watchedConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout))
	return c.Conn.Read(p)
}

func (c watchedConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.timeout))
	return c.Conn.Write(p)
}

func (s *store) String() string { return strings.TrimSuffix("s3://"+s.bucket+"/"+s.prefix, "/") }

func (s *store) failure(name string, err error) error {
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		err = archive.ErrNotFound
	}
	return archive.Failure(s, name, err)
}

func (s *store) Stat(ctx context.Context, name string) (archive.Object, error) {
	if err := archive.CheckName(name); err != nil {
		return archive.Object{}, err
	}
	var info minio.ObjectInfo
	err := s.retry(ctx, func() (err error) {
		info, err = s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
		return err
	})
	return archive.Object{Name: name, Size: info.Size, Modified: info.LastModified,
		Versioned: info.VersionID != "" && info.VersionID != "null"}, s.failure(name, err)
}

func (s *store) List(ctx context.Context, prefix string) ([]archive.Object, error) {
	var objects []archive.Object
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	err := s.retry(ctx, func() error {
		objects = nil // not every server can continue after a name
		for info := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			if info.Err != nil {
				return info.Err
			}
			if name := strings.TrimPrefix(info.Key, s.prefix); archive.CheckName(name) == nil {
				objects = append(objects, archive.Object{Name: name, Size: info.Size, Modified: info.LastModified})
			}
		}
		return ctx.Err() // the iterator ends silently
	})
	if err != nil {
		return nil, archive.Failure(s, prefix, err)
	}
	slices.SortFunc(objects, func(a, b archive.Object) int { return cmp.Compare(a.Name, b.Name) })
	return objects, nil
}

func (s *store) Delete(ctx context.Context, name string) error {
	if err := archive.CheckName(name); err != nil {
		return err
	}
	// Without a version id, this only adds a delete marker in a versioned bucket, which Object Lock permits.
	err := s.retry(ctx, func() error {
		return s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return archive.Failure(s, name, err)
}
