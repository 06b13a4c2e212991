package client

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/internal/certs"
)

func TestInvalidCredentials(t *testing.T) {
	for want, c := range map[string]Credentials{
		"no spaces":                   {Token: "Bearer secret"},
		"use one":                     {Token: "secret", TokenFile: "token"},
		"not a regular file":          {TokenFile: t.TempDir()},
		"and a key file":              {CertFile: "client.crt"},
		"ca.crt: file does not exist": {CertsDir: t.TempDir()},
	} {
		_, err := c.DialOptions()
		if got := fmt.Sprint(err, c); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("got %s, want %q and no token", got, want)
		}
	}
}

func TestKubernetesSecretAsCertsDir(t *testing.T) {
	for holder, used := range map[string]bool{"client": true, "node": false} {
		dir := t.TempDir()
		err := certs.Init(dir, []string{"127.0.0.1"}, time.Hour)
		for _, ext := range []string{".crt", ".key"} {
			err = errors.Join(err, os.Rename(dir+"/"+holder+ext, dir+"/tls"+ext), os.RemoveAll(dir+"/client"+ext))
		}
		if _, dialErr := (Credentials{CertsDir: dir}).DialOptions(); err != nil || dialErr != nil {
			t.Fatal(err, dialErr)
		}
		// Only a certificate that is in use needs its key.
		if err := os.Remove(dir + "/tls.key"); err != nil {
			t.Fatal(err)
		}
		if _, err := (Credentials{CertsDir: dir}).DialOptions(); (err != nil) != used {
			t.Errorf("tls.crt of a %s without its key: %v", holder, err)
		}
	}
}

func TestRetryWaitsForRetryInfo(t *testing.T) {
	limited, _ := status.New(codes.ResourceExhausted, "rate limit").
		WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(time.Minute)})
	synctest.Test(t, func(t *testing.T) {
		start, calls := time.Now(), 0
		err := persist(t.Context(), func() error {
			if calls++; calls == 1 {
				return limited.Err()
			}
			return status.Error(codes.PermissionDenied, "denied")
		})
		if calls != 2 || time.Since(start) < time.Minute {
			t.Errorf("%d calls in %v: %v", calls, time.Since(start), err)
		}
	})
}

type expiredStream struct{ grpc.ClientStream }

func (expiredStream) RecvMsg(any) error { return status.Error(codes.Unauthenticated, "expired") }

func TestStreamRetriesOnlyWithANewToken(t *testing.T) {
	b := &bearer{file: t.TempDir() + "/token"}
	if err := b.set("old"); err != nil {
		t.Fatal(err)
	}
	stream := bearerStream{expiredStream{}, b, b.header}
	for token, want := range map[string]codes.Code{"old": codes.Unauthenticated, "new": codes.Unavailable} {
		if err := os.WriteFile(b.file, []byte(token), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := stream.RecvMsg(nil); status.Code(err) != want {
			t.Errorf("with the %s token: got %v, want %v", token, err, want)
		}
	}
}
