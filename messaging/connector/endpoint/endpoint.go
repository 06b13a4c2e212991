// Package endpoint has the types with which apps pass the HTTP requests of their actors to a node's connectors.
package endpoint

import (
	"context"
	"net/http"
	"time"
)

// MaxResponseBytes bounds the body of a response.
const MaxResponseBytes = 256 << 10

// Client calls the URLs that the operator allows.
type Client interface {
	// CheckEndpoint returns an error if the node may not or cannot call an endpoint. It makes no connection.
	CheckEndpoint(Endpoint) error
	// Do makes one attempt. After an error, the endpoint may or may not have received the request.
	Do(context.Context, Request) (Response, error)
}

// Endpoint is one of an app's.
type Endpoint struct{ App, Name, URL string }

// Request is what a script has asked for. The client adds what the operator has configured.
type Request struct {
	To Endpoint
	// ID is the idempotency key, and SignedID the webhook-id. Both are the same in every attempt.
	ID, SignedID string
	Method       string
	// Path has the segments that are added to the endpoint's URL, unescaped. Query is encoded.
	Path   []string
	Query  string
	Header http.Header
	Body   []byte
}

// Response may have any status. The client has removed the operator's credential from it.
type Response struct {
	Status int
	Header http.Header
	// Body has one byte more than [MaxResponseBytes] if it is too large.
	Body []byte
	// RetryAfter is the delay that the endpoint asks for, or 0.
	RetryAfter time.Duration
}
