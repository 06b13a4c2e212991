package api

import (
	"cmp"
	"context"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/persistence/retention"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Access declares who may call a method or route once TLS is configured. The zero value denies everyone.
type Access struct {
	Open   bool
	Action auth.Action
	// Target finds what a request is about. Without it or PerEvent, the role must be unscoped.
	Target func(req any) Target
	// PerEvent leaves the scope to [Guard.AuthorizeEvents] or the handler.
	PerEvent bool
	// Signed routes admit their callers themselves, by a signature or a credential.
	Signed bool
	// Identified refuses callers without a credential even where they are otherwise accepted.
	Identified bool
	// Unmetered calls do not count against the rate limit.
	Unmetered bool
	// PerCall streams outlive their credential, because each call on them is admitted by itself.
	PerCall  bool
	Fallback auth.Fallback
}

// Target is a stream, an app, or the grains of a kind whose keys have a prefix. The zero value is everything.
type Target struct{ Kind, Prefix, Stream, App string }

// role returns the narrowest role for an action. The entities, actors and streams of an app belong to the app.
func (t Target) role(action auth.Action) auth.Role {
	name, _, ok := strings.Cut(t.Prefix, "/")
	if ok && (app.HoldsUserData(t.Kind) || app.IsStream(t.Stream)) {
		return auth.Role{Action: action, App: name}
	}
	return auth.Role{Action: action, Kind: t.Kind, Stream: t.Stream, App: t.App}
}

func (t Target) allowed(roles auth.Roles, action auth.Action) bool {
	return roles.Allow(t.role(action)) ||
		t.Prefix != "" && roles.Allow(auth.Role{Action: action, Kind: t.Kind, Stream: t.Stream})
}

// Access rules that several services share.
var (
	AnyRole    = Access{Action: auth.Discover, Fallback: auth.ForDiagnosis}
	Monitoring = Access{Action: auth.Monitor, Fallback: auth.ForDiagnosis}
	ReadGrain  = Access{Action: auth.Read, Target: grainTarget}
	ReadKind   = Access{Action: auth.Read, Target: kindTarget}

	AdminGrain   = Access{Action: auth.Admin, Target: grainTarget}
	AdminKind    = Access{Action: auth.Admin, Target: kindTarget}
	AdminCluster = Access{Action: auth.Admin, Fallback: auth.ForRecovery}
)

// MayStart decides as much as is possible before the request is read.
func (a Access) MayStart(roles auth.Roles) bool {
	switch {
	case a.PerEvent:
		return roles.AllowSomewhere(a.Action)
	case a.Target != nil:
		return len(roles) > 0
	}
	return roles.Allow(auth.Role{Action: a.Action})
}

func grainTarget(req any) Target {
	kind, key, _ := strings.Cut(req.(interface{ GetGrain() string }).GetGrain(), "/")
	return Target{Kind: kind, Prefix: key}
}

func kindTarget(req any) Target {
	t := Target{Kind: req.(interface{ GetKind() string }).GetKind()}
	switch list := req.(type) {
	case *v1.ListRequest:
		t.Prefix = list.GetPrefix()
	case *v1.DeadLetterServiceListRequest:
		t.Prefix = list.GetPrefix()
	case *v1.ListRemindersRequest:
		t.Prefix = cmp.Or(list.GetKey(), list.GetPrefix())
	}
	return t
}

// HiddenKind reports whether clients reach a kind only through its own service.
func HiddenKind(name string) bool {
	return name == keyring.Kind.Name || name == retention.Kind.Name || queue.IsKind(name) || kinds.Hidden(name)
}

// AskHidden journals an event for a grain of a hidden kind, and decodes the reply.
type AskHidden func(ctx context.Context, grain string, event, reply proto.Message) error

// MissingKind explains that the catalog lacks a hidden kind.
func MissingKind(name string) string {
	return "this binary lacks the kind " + name + "; build it with granary.Main"
}
