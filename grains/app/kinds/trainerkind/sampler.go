package trainerkind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// LabelKey returns the key of a label's trainer and models, given any grain key of its app.
func LabelKey(key string, label uint32) string { return plan.LabelKey(app.RegistryRef(key).Key, label) }

// SamplerLookup returns the lookup that a turn needs before it calls [SamplerOf].
func SamplerLookup(key string, label uint32) grains.Lookup {
	return grains.Lookup{Grain: app.ModelRef(LabelKey(key, label)), MaxAge: app.MaxAge, IgnoreEventTime: true}
}

// SamplerOf returns the sampler that preselects the examples for a label's trainer, or nil.
func SamplerOf(r *grains.Reader, label uint32) *fraudv1.Sampler {
	return grains.Other[*pb.Models](r, app.ModelRef(LabelKey(r.Key(), label))).State.Sampler
}
