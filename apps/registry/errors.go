package registry

import (
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/spelling"
)

// Error reasons, in addition to those of package answer. They are part of the public API.
const (
	InvalidApp     = "INVALID_APP"
	InvalidEvent   = "INVALID_EVENT"
	InvalidKey     = "INVALID_KEY"
	UnknownVersion = "UNKNOWN_VERSION"
	UnknownEntity  = "UNKNOWN_ENTITY"
	UnknownFeature = "UNKNOWN_FEATURE"
	AppDeleting    = "APP_DELETING"
	TooManyApps    = "TOO_MANY_APPS"
	// AmbiguousID refuses an id that several events have.
	AmbiguousID = "AMBIGUOUS_ID"
	// VersionConflict refuses an apply whose expected version is not the newest.
	VersionConflict = "VERSION_CONFLICT"
	// ConfirmationRequired refuses a version with harms that the caller has not confirmed.
	ConfirmationRequired = "CONFIRMATION_REQUIRED"
	// ErasureIncomplete fails a deletion that has left the key somewhere.
	ErasureIncomplete = "ERASURE_INCOMPLETE"
	// KeyChanging refuses a deletion while the pending version changes the entity's key.
	KeyChanging = "KEY_CHANGING"
	// KeysListed refuses a version in which blocked or allowed keys would lose their effect.
	KeysListed = "KEYS_LISTED"
)

// Limits of a request and of a cluster.
const (
	// MaxEvents is the size of a full batch. A request may have several, up to MaxRequestEvents.
	MaxEvents        = 1000
	MaxRequestEvents = 10_000

	MaxKeys = 1000
	MaxApps = 256
)

// Unknown refuses a name, and suggests a similar one.
func Unknown(reason, field, name string, known []string) error {
	return answer.InvalidCode(codes.NotFound, reason, field, "%s", spelling.Unknown(field, name, known))
}

// ErrPending refuses a name that only the pending version has.
func (a *App) ErrPending(reason, field, name string) error {
	return answer.InvalidCode(codes.NotFound, reason, field, "%s is served once version %d has finished its backfill; "+
		"granary app show %s has the progress", name, a.Pending.Number, a.Active.Spec.App)
}

// ErrInvalidEvent refuses the event in a field of a request.
func ErrInvalidEvent(field string, fault *plan.FieldError) *answer.Refusal {
	if fault.Field != "" {
		field += "." + fault.Field
	}
	return answer.Invalid(InvalidEvent, field, "%s", fault.Reason)
}
