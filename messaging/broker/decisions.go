package broker

import (
	"context"
	"maps"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// maxDeclarations limits the types of events that one subscription caches.
const maxDeclarations = 256

// DecidingApp returns the app whose decisions a subscription reads, or "" unless it reads those of exactly one.
func DecidingApp(s *pb.Subscription) string {
	stream, prefix := SplitStream(s.Stream)
	if stream != app.DecisionStream {
		return ""
	}
	return strings.TrimSuffix(prefix, "/")
}

func (b *Broker) checkFeatures(s *pb.Subscription) error {
	if s.Features && DecidingApp(s) == "" {
		return answer.Invalid(answer.InvalidSubscription, "features", "is only for the stream %s/APP", app.DecisionStream)
	}
	return nil
}

// decisionReader adds to a subscription's decisions what only their app's version can name: the declared fields, and
// on request the features.
type decisionReader struct {
	apps     Apps
	features bool

	mu       sync.Mutex
	declared map[declaration]*plan.Event
}

// declaration identifies a type of event in one version. The apply time separates the apps that have had one name.
type declaration struct {
	app, event string
	version    uint32
	applied    int64
}

// newDecisionReader returns nil for a subscription that takes its messages as they are, and for a broker that only
// counts them for retention.
func newDecisionReader(apps Apps, s *pb.Subscription) *decisionReader {
	stream, _ := SplitStream(s.Stream)
	features := s.Features && DecidingApp(s) != ""
	readsFields := stream == app.DecisionStream && (s.Filter != "" || s.GetKind().GetKind() != "")
	if apps == nil || !features && !readsFields {
		return nil
	}
	return &decisionReader{apps: apps, features: features, declared: map[declaration]*plan.Event{}}
}

// complete takes a record and its messages. A message that has outlived its record gets no features.
func (r *decisionReader) complete(ctx context.Context, stored *entry.Record, found *record) (err error) {
	m, decided := found.Items[len(found.Items)-1], &appv1.Decided{} // a turn makes one decision
	if decided.UnmarshalVT(m.Data) != nil || decided.Decision == nil {
		return nil
	}
	key := declaration{decided.App, decided.Event, decided.Decision.Version, wire.Applied(stored.Value())}
	found.declared, err = r.event(ctx, key)
	if err != nil || found.declared == nil || !r.features || !wire.Decided(stored.Value()) {
		return err
	}
	found.declared.AddFeatures(decided.Decision, wire.Values(stored.Value()))
	decided.Features = &structpb.Struct{Fields: map[string]*structpb.Value{}}
	for name, value := range featuresOf(decided.Decision) {
		decided.Features.Fields[name] = jsonValue(value)
	}
	m.Data, err = decided.MarshalVT()
	return err
}

// event returns nil if the app has been deleted.
func (r *decisionReader) event(ctx context.Context, key declaration) (*plan.Event, error) {
	r.mu.Lock()
	event, ok := r.declared[key]
	r.mu.Unlock()
	if ok {
		return event, nil
	}
	event, err := r.apps.EventAt(ctx, key.app, key.event, key.version)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.declared) >= maxDeclarations {
		clear(r.declared)
	}
	r.declared[key] = event
	return event, nil
}

// featuresOf returns the features of a decision by name.
func featuresOf(d *appv1.Decision) map[string]any {
	features, values := map[string]any{}, d.GetRow().GetValues()
	for i := range min(len(values), len(d.GetFeatures())) {
		features[d.Features[i]] = plan.FromProto(values[i])
	}
	return features
}

// fieldVariables returns the members of a decided event. Its declared fields have the values that the rules saw,
// however the sender wrote them. declared may be nil.
func fieldVariables(text string, declared *plan.Event) any {
	parsed := rule.ParseJSON([]byte(text))
	members, ok := parsed.(map[string]any)
	if !ok || declared == nil {
		return parsed
	}
	for i, value := range declared.Read(text) {
		if value != nil {
			members[declared.Fields[i].Name] = value
		}
	}
	return members
}

// featureVariables also nests ENTITY.FEATURE, so that a filter can spell it as a rule does.
func featureVariables(d *appv1.Decision) map[string]any {
	features := featuresOf(d)
	variables := maps.Clone(features)
	for name, value := range features {
		entity, feature, dotted := strings.Cut(name, ".")
		if !dotted {
			continue
		}
		members, ok := variables[entity].(map[string]any)
		if !ok {
			members = map[string]any{}
			variables[entity] = members
		}
		members[feature] = value
	}
	return variables
}

// jsonValue converts the value of a feature. An integer that a double cannot hold becomes a string.
func jsonValue(value any) *structpb.Value {
	switch v := value.(type) {
	case int64:
		if v >= 1<<53 || v <= -1<<53 {
			return structpb.NewStringValue(strconv.FormatInt(v, 10))
		}
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return structpb.NewNullValue()
		}
	case string:
		return structpb.NewStringValue(v)
	case time.Time:
		return structpb.NewStringValue(v.Format(time.RFC3339Nano))
	case []any:
		list := &structpb.ListValue{}
		for _, element := range v {
			list.Values = append(list.Values, jsonValue(element))
		}
		return structpb.NewListValue(list)
	}
	converted, _ := structpb.NewValue(value) // it takes all remaining types
	return converted
}
