package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// httpCaller posts JSON over one connection. Like PostgreSQL's driver, it runs on the caller's goroutine:
// http.Client would add two more, whose CPU time the servers would lack.
type httpCaller struct {
	address string
	conn    net.Conn // nil until the first request
	reader  *bufio.Reader
	// deadline, if set, is that of the next request.
	deadline time.Time
}

// post returns the response's body, or a gRPC status if the request should be repeated. The id is an idempotency key,
// or empty. The connection ends with the first ctx.
func (c *httpCaller) post(ctx context.Context, path, id, json string) ([]byte, error) {
	if c.conn == nil {
		conn, err := (&net.Dialer{Deadline: c.deadline}).DialContext(ctx, "tcp", c.address)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		c.conn, c.reader = conn, bufio.NewReader(conn)
	}
	response, body, err := c.exchange(path, id, json)
	if err != nil || response.Close {
		_ = c.conn.Close() // a late response must not reach the next request
		c.conn = nil
	}
	if err != nil {
		return nil, err
	}
	switch response.StatusCode {
	case http.StatusOK, http.StatusCreated:
		return body, nil
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return nil, status.Error(codes.Unavailable, string(body))
	}
	return nil, fmt.Errorf("POST %s: %s: %s", path, response.Status, body)
}

func (c *httpCaller) exchange(path, id, json string) (*http.Response, []byte, error) {
	if err := c.conn.SetDeadline(c.deadline); err != nil {
		return nil, nil, err
	}
	idHeader := ""
	if id != "" {
		idHeader = "Idempotency-Key: " + id + "\r\n"
	}
	_, err := fmt.Fprintf(c.conn, "POST %s HTTP/1.1\r\nHost: %s\r\n%s"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, c.address, idHeader, len(json), json)
	if err != nil {
		return nil, nil, err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response, body, err
}

// postPayment fails unless the response has a decision.
func (s *appCluster) postPayment(ctx context.Context, caller *httpCaller, payment string) ([]byte, error) {
	body, err := caller.post(ctx, "/apps/"+s.app+"/events/payment", "", payment)
	if status.Code(err) == codes.Unavailable {
		s.refusals.Add(1)
	}
	if err == nil && !bytes.Contains(body, []byte(`"outcome"`)) {
		return nil, fmt.Errorf("no decision: %s", body)
	}
	return body, err
}
