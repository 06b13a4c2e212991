package s3

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/minio/minio-go/v7"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/persistence/archive"
)

const (
	// maxSinglePut is S3's limit for one request. Multipart uploads are avoided, because a crash leaves parts that
	// List does not show.
	maxSinglePut = 5 << 30
	// maxBuffered is the largest stream that is kept in memory for retries. It covers segments of the default size,
	// so that they need no disk space.
	maxBuffered = 128 << 20
)

func (s *store) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	if err := archive.CheckName(name); err != nil {
		return err
	}
	upload := archive.NewUpload(r, size)
	var body io.ReaderAt
	var err error
	switch inMemory, ok := r.(*bytes.Reader); {
	case ok && int64(inMemory.Len()) == size && inMemory.Size() == size:
		body = inMemory
	case size <= s.maxBuffered:
		data := make([]byte, size)
		_, err = io.ReadFull(upload, data)
		body = bytes.NewReader(data)
	default:
		file, fileErr := extsort.TempFile()
		if fileErr != nil {
			return archive.Failure(s, name, fileErr)
		}
		defer file.Close()
		_, err = io.Copy(file, upload)
		body = file
	}
	if err == nil {
		// Object Lock requires a checksum, and Content-MD5 is the one that all compatible servers accept.
		options := minio.PutObjectOptions{DisableMultipart: size <= maxSinglePut, SendContentMd5: true}
		err = s.retry(ctx, func() error {
			_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, io.NewSectionReader(body, 0, size), size, options)
			return err
		})
	}
	return cmp.Or(upload.Err(), archive.Failure(s, name, err))
}

func (s *store) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := archive.CheckName(name); err != nil {
		return nil, err
	}
	if length == 0 { // HTTP has no empty range
		_, err := s.Stat(ctx, name)
		return http.NoBody, err
	}
	d := &download{ctx: ctx, store: s, name: name, offset: offset, remaining: length}
	err := s.retry(ctx, func() error {
		info, err := d.request()
		if err == nil {
			d.etag, d.remaining = info.ETag, info.Size
		}
		return err
	})
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	}
	if err != nil {
		return nil, s.failure(name, err)
	}
	return archive.Download{Store: s, Name: name, Body: d, Closer: d}, nil
}

var errChanged = errors.New("the download broke, and the object changed before it could be resumed")

// download is the body of an object. It resumes where a connection broke.
type download struct {
	ctx        context.Context
	store      *store
	name, etag string
	// remaining is negative if the server did not send a length.
	offset, remaining int64
	body              io.ReadCloser // nil after a failure
}

func (d *download) request() (info minio.ObjectInfo, err error) {
	var options minio.GetObjectOptions
	if d.remaining > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", d.offset, d.offset+d.remaining-1))
	} else if d.offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	d.body, info, _, err = minio.Core{Client: d.store.client}.GetObject(d.ctx, d.store.bucket, d.store.prefix+d.name,
		options)
	return info, err
}

func (d *download) resume() error {
	info, err := d.request()
	if err == nil && (info.ETag != d.etag || d.remaining >= 0 && info.Size >= 0 && info.Size != d.remaining) {
		_ = d.Close()
		return errChanged
	}
	return err
}

func (d *download) Read(p []byte) (n int, err error) {
	ended := d.remaining == 0
	if !ended {
		err = d.store.retry(d.ctx, func() (err error) {
			if d.body == nil {
				if err := d.resume(); err != nil {
					return err
				}
			}
			n, err = d.body.Read(p)
			d.offset, d.remaining = d.offset+int64(n), d.remaining-int64(n)
			if ended = errors.Is(err, io.EOF) && d.remaining <= 0; err == nil || ended {
				return nil
			}
			if _ = d.Close(); n > 0 { // the next Read resumes
				return nil
			}
			return fmt.Errorf("the download broke at byte %d: %v", d.offset, err) //nolint:errorlint // never io.EOF
		})
	}
	if ended {
		return n, io.EOF
	}
	return n, err
}

func (d *download) Close() (err error) {
	if d.body != nil {
		err, d.body = d.body.Close(), nil
	}
	return err
}
