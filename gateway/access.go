package gateway

import (
	"strings"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/granary-dev/granary/internal/auth"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// access declares who may call a method or route once TLS is configured. The zero value denies everyone.
type access struct {
	open   bool
	action auth.Action
	// target finds what a request is about. Without it or perEvent, the role must be unscoped.
	target func(req any) target
	// perEvent leaves the scope to [Gateway.take] or the handler.
	perEvent bool
	// identified refuses callers without a credential even where they are otherwise accepted.
	identified bool
	// unmetered calls do not count against the rate limit.
	unmetered bool
	// perCall streams outlive their credential, because each call on them is admitted by itself.
	perCall  bool
	fallback auth.Fallback
}

// target is a stream, or the grains of a kind whose keys have a prefix. The zero value is everything.
type target struct{ kind, prefix, stream string }

var (
	probes     = access{open: true}
	anyRole    = access{action: auth.Discover, fallback: auth.ForDiagnosis}
	self       = access{action: auth.Discover, fallback: auth.ForDiagnosis, identified: true}
	monitoring = access{action: auth.Monitor, fallback: auth.ForDiagnosis}
	// The console's files hold no data, and a browser needs them to sign in.
	staticFiles = access{open: true}
	// A throttled client must still find the nodes and open its streams, whose batches are metered.
	topology     = access{action: auth.Discover, fallback: auth.ForDiagnosis, unmetered: true}
	streamEvents = access{action: auth.Publish, perEvent: true, unmetered: true}
	carriesCalls = access{action: auth.Publish, perEvent: true, unmetered: true, perCall: true}

	publishEvents = access{action: auth.Publish, perEvent: true}
	readGrain     = access{action: auth.Read, target: grainTarget}
	readKind      = access{action: auth.Read, target: kindTarget}
	readSource    = access{action: auth.Read, target: subscriptionTarget}

	adminGrain       = access{action: auth.Admin, target: grainTarget}
	adminKind        = access{action: auth.Admin, target: kindTarget}
	adminPolicy      = access{action: auth.Admin, target: policyTarget}
	adminCluster     = access{action: auth.Admin, fallback: auth.ForRecovery}
	adminBackup      = access{action: auth.Admin}
	adminCredentials = access{action: auth.Admin, identified: true}
)

// libraryMethods are the gRPC methods that are not in the table of methods.
var libraryMethods = map[string]access{
	healthpb.Health_Check_FullMethodName: probes,
	healthpb.Health_List_FullMethodName:  probes,
	healthpb.Health_Watch_FullMethodName: probes,

	"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      anyRole,
	"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": anyRole,
}

// needs declares the method's access.
func (m method) needs(a access) method {
	m.access = a
	return m
}

// mayStart decides as much as is possible before the request is read.
func (a access) mayStart(roles auth.Roles) bool {
	switch {
	case a.perEvent:
		return roles.AllowSomewhere(a.action)
	case a.target != nil:
		return len(roles) > 0
	}
	return roles.Allow(auth.Role{Action: a.action})
}

func grainTarget(req any) target {
	kind, key, _ := strings.Cut(req.(interface{ GetGrain() string }).GetGrain(), "/")
	return target{kind: kind, prefix: key}
}

func kindTarget(req any) target {
	t := target{kind: req.(interface{ GetKind() string }).GetKind()}
	if list, ok := req.(*v1.ListRequest); ok {
		t.prefix = list.GetPrefix()
	}
	return t
}

func subscriptionTarget(req any) target {
	r := req.(*v1.SubscribeRequest)
	return target{kind: r.GetKind(), stream: r.GetStream()}
}
