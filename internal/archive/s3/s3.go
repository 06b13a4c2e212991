// Package s3 implements [archive.Store] on Amazon S3 and compatible servers.
package s3

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/granary-dev/granary/internal/archive"
)

const (
	// attempts is low because callers retry, and a client may be waiting.
	attempts    = 3
	dialTimeout = 5 * time.Second
	// stallTimeout ends a request that makes no progress.
	stallTimeout = 30 * time.Second
	// maxSinglePut is the largest object uploaded in one request. A crash during a multipart upload leaves parts that
	// List does not show.
	maxSinglePut = 1 << 30
)

type store struct {
	client         *minio.Client
	bucket, prefix string
}

// Open returns the store at s3://bucket/prefix without contacting it. getenv supplies the AWS_ variables.
func Open(location string, getenv func(string) string) (archive.Store, error) {
	return open(location, getenv, stallTimeout)
}

func open(location string, getenv func(string) string, stall time.Duration) (archive.Store, error) {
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
	c.options.Transport, c.options.MaxRetries = transport, attempts
	client, err := minio.New(c.host, &c.options)
	if err != nil {
		return nil, fmt.Errorf("invalid S3 endpoint: %w", err)
	}
	return &store{client: client, bucket: c.bucket, prefix: c.prefix}, nil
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

func (s *store) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	if err := archive.CheckName(name); err != nil {
		return err
	}
	upload := archive.NewUpload(r, size)
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, upload, size,
		minio.PutObjectOptions{DisableMultipart: size <= maxSinglePut})
	return cmp.Or(upload.Err(), archive.Failure(s, name, err))
}

func (s *store) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := archive.CheckName(name); err != nil {
		return nil, err
	}
	var options minio.GetObjectOptions
	switch {
	case length == 0: // HTTP has no empty range
		_, err := s.Stat(ctx, name)
		return http.NoBody, err
	case length > 0:
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	case offset > 0:
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, _, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+name, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	}
	if err != nil {
		return nil, s.failure(name, err)
	}
	return archive.Download{Store: s, Name: name, Body: body, Closer: body}, nil
}

func (s *store) Stat(ctx context.Context, name string) (archive.Object, error) {
	if err := archive.CheckName(name); err != nil {
		return archive.Object{}, err
	}
	info, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	return archive.Object{Name: name, Size: info.Size, Modified: info.LastModified}, s.failure(name, err)
}

func (s *store) List(ctx context.Context, prefix string) ([]archive.Object, error) {
	var objects []archive.Object
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true}
	for info := range s.client.ListObjectsIter(ctx, s.bucket, options) {
		if info.Err != nil {
			return nil, archive.Failure(s, prefix, info.Err)
		}
		if name := strings.TrimPrefix(info.Key, s.prefix); archive.CheckName(name) == nil {
			objects = append(objects, archive.Object{Name: name, Size: info.Size, Modified: info.LastModified})
		}
	}
	if err := ctx.Err(); err != nil { // the iterator ends silently
		return nil, archive.Failure(s, prefix, err)
	}
	slices.SortFunc(objects, func(a, b archive.Object) int { return cmp.Compare(a.Name, b.Name) })
	return objects, nil
}

func (s *store) Delete(ctx context.Context, name string) error {
	if err := archive.CheckName(name); err != nil {
		return err
	}
	err := s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return archive.Failure(s, name, err)
}
