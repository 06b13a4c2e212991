package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/granary-dev/granary/internal/retry"
)

const (
	minAttempts = 3
	firstDelay  = 100 * time.Millisecond
	maxDelay    = 5 * time.Second
)

// retry repeats an idempotent operation after transient failures. It replaces minio-go's retries, which do not cover
// response bodies, and rewind a request body while the transport may still be reading it.
func (s *store) retry(ctx context.Context, operation func() error) error {
	var deadline time.Time
	for attempt, delay := 1, firstDelay; ; attempt, delay = attempt+1, retry.Next(delay, firstDelay, maxDelay) {
		err := operation()
		if err == nil || minio.ToErrorResponse(err).StatusCode != 0 {
			s.reached.Store(true)
		}
		if err == nil || ctx.Err() != nil || !transient(err, attempt) {
			return err
		}
		if attempt == 1 {
			deadline = time.Now().Add(s.retryFor)
		}
		// An endpoint that has never answered is probably mistyped.
		if attempt >= minAttempts && (!s.reached.Load() || time.Now().After(deadline)) {
			return err
		}
		if !retry.Sleep(ctx, delay/2+rand.N(delay)) {
			return ctx.Err()
		}
	}
}

func transient(err error, attempt int) bool {
	response := minio.ToErrorResponse(err)
	switch response.Code {
	// These come with status 400, or with 200 at the end of a multipart upload.
	case "RequestTimeout", "BadDigest", "IncompleteBody", "ExpiredToken", "InternalError", "SlowDown":
		return true
	}
	switch response.StatusCode {
	case 0: // no response, or a broken one
		_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
		return !untrusted && !errors.Is(err, errChanged)
	case http.StatusBadRequest, http.StatusForbidden:
		return attempt == 1 && response.Region != "" // minio-go may just have learned the bucket's region
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	}
	return response.StatusCode >= 500 && response.StatusCode != http.StatusNotImplemented
}
