package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// httpCaller sends payments over one connection. Like PostgreSQL's driver, it runs on the caller's goroutine:
// http.Client would add two more, whose CPU time the servers would lack.
type httpCaller struct {
	*appCluster
	address string
	conn    net.Conn // nil until the first payment
	reader  *bufio.Reader
}

func (s *appCluster) newHTTPCaller(lane int) *httpCaller {
	return &httpCaller{appCluster: s, address: s.addresses[lane%len(s.addresses)]}
}

// post returns a gRPC status if the payment should be repeated. The connection ends with the first ctx.
func (c *httpCaller) post(ctx context.Context, payment string) error {
	if c.conn == nil {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.address)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		c.conn, c.reader = conn, bufio.NewReader(conn)
	}
	_, err := fmt.Fprintf(c.conn, "POST /apps/%s/events/payment HTTP/1.1\r\nHost: %s\r\n"+
		"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", c.app, c.address, len(payment), payment)
	if err != nil {
		return err
	}
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.Close {
		c.conn = nil
	}
	switch code := response.StatusCode; {
	case err != nil, code == http.StatusOK && bytes.Contains(body, []byte(`"outcome"`)):
		return err
	case code == http.StatusTooManyRequests, code == http.StatusServiceUnavailable:
		c.refusals.Add(1)
		return status.Error(codes.Unavailable, string(body))
	}
	return fmt.Errorf("no decision: %s: %s", response.Status, body)
}
