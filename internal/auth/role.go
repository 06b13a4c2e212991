package auth

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/excerpt"
)

// Action is what a role permits. No role permits the zero value.
type Action uint8

// Actions.
const (
	Discover Action = iota + 1 // schemas and routing; part of every role
	Monitor                    // cluster status and metrics
	Publish
	Read
	Admin
	Analyst // changing the lists of an app; as a role, also Read, Label and Mark
	Label   // sending labels; part of Publish and Analyst, and not a role itself
	Mark    // verdicts; like Label, but a denial for an app names Analyst
)

// Label and Mark are named publish, which permits them in every scope.
var actionNames = []string{
	Monitor: "monitor", Publish: "publish", Read: "read", Admin: "admin", Analyst: "analyst",
	Label: "publish", Mark: "publish",
}

func (a Action) includes(need Action) bool {
	switch a {
	case Admin, need:
		return true
	case Analyst:
		return need == Read || need == Label || need == Mark
	default:
		return a == Publish && (need == Label || need == Mark)
	}
}

const (
	maxRoles    = 32
	streamScope = "stream/"
	appScope    = "app/"
)

var scopeName = regexp.MustCompile(`^[a-z][a-z0-9._-]{0,127}$`)

// Role is an action on one kind, stream or app, or on everything. It describes both grants and requirements.
type Role struct {
	Action            Action
	Kind, Stream, App string
}

// ParseRole reads ACTION, ACTION:KIND, ACTION:stream/NAME or ACTION:app/NAME.
func ParseRole(text string) (Role, error) {
	name, scope, scoped := strings.Cut(text, ":")
	role := Role{Action: Action(max(slices.Index(actionNames, name), 0))}
	if stream, ok := strings.CutPrefix(scope, streamScope); ok {
		role.Stream, scope = stream, stream
	} else if app, ok := strings.CutPrefix(scope, appScope); ok {
		role.App, scope = app, app
	} else {
		role.Kind = scope
	}
	known := role.Action != 0 && (role.Action != Analyst || role.App != "")
	if known && (!scoped || role.Action != Monitor && scopeName.MatchString(scope)) {
		return role, nil
	}
	return Role{}, fmt.Errorf("invalid role %q: want publish[:KIND], read[:KIND], admin[:KIND], analyst:app/NAME "+
		"or monitor; KIND may be stream/NAME or app/NAME", excerpt.Of(excerpt.Redact(text)))
}

func (r Role) String() string {
	switch name := actionNames[r.Action]; {
	case r.Stream != "":
		return name + ":" + streamScope + r.Stream
	case r.App != "":
		return name + ":" + appScope + r.App
	case r.Kind != "":
		return name + ":" + r.Kind
	default:
		return name
	}
}

func (r Role) covers(need Role) bool {
	everywhere := r == Role{Action: r.Action}
	switch need.Action {
	case Discover:
		return true
	case Monitor:
		return everywhere && r.Action != Publish
	case Publish, Read, Admin, Analyst, Label, Mark:
		return r.Action.includes(need.Action) &&
			(everywhere || r.Kind == need.Kind && r.Stream == need.Stream && r.App == need.App)
	}
	return false
}

// Roles are the grants of one credential.
type Roles []Role

// ParseRoles reads the roles of a new credential.
func ParseRoles(texts []string) (roles Roles, _ error) {
	if len(texts) == 0 || len(texts) > maxRoles {
		return nil, fmt.Errorf("a credential needs 1 to %d roles, got %d", maxRoles, len(texts))
	}
	for _, text := range texts {
		role, err := ParseRole(text)
		if err != nil {
			return nil, err
		}
		roles = append(roles, role)
	}
	return roles, nil
}

// knownRoles skips what it cannot parse, so a role of a later release grants nothing here.
func knownRoles(texts []string) (roles Roles) {
	for _, text := range texts {
		if role, err := ParseRole(text); err == nil {
			roles = append(roles, role)
		}
	}
	return roles
}

// Allow reports whether a role covers the requirement.
func (rs Roles) Allow(need Role) bool {
	for _, r := range rs {
		if r.covers(need) {
			return true
		}
	}
	return false
}

// AllowSomewhere reports whether the action is allowed in at least one scope.
func (rs Roles) AllowSomewhere(action Action) bool {
	return slices.ContainsFunc(rs, func(r Role) bool { return r.covers(Role{action, r.Kind, r.Stream, r.App}) })
}
