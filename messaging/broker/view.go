package broker

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

const viewRegistryGrain = queue.ViewRegistryKind + "/" + queue.RegistryKey

// Views returns the definitions of all views, ordered by name.
func (b *Broker) Views(ctx context.Context) ([]*viewv1.Definition, error) {
	if _, err := b.grains.Kind(queue.ViewRegistryKind); err != nil {
		return nil, nil // none can have been created
	}
	get, err := b.grains.StartGet(ctx, viewRegistryGrain)()
	if err != nil {
		return nil, err
	}
	var registry viewv1.Registry
	err = registry.UnmarshalVT(get.State)
	return registry.Views, err
}

// MayHaveViews is false if the cluster had no topic, and so no view, when this broker last read the topics.
func (b *Broker) MayHaveViews() bool {
	last := b.registry.Load()
	return last != nil && len(last.state.Topics) > 0
}

// View returns the definition of a view.
func (b *Broker) View(ctx context.Context, name string) (*viewv1.Definition, error) {
	views, err := b.Views(ctx)
	if d := queue.Find(views, name); d != nil || err != nil {
		return d, err
	}
	return nil, errorOf(queue.NoView(name))
}

// CreateView registers a definition, which it takes ownership of. It creates the output topic if necessary.
func (b *Broker) CreateView(ctx context.Context, d *viewv1.Definition) (*sqlv1.CreateViewResponse, error) {
	_, err := b.grains.Kind(queue.ViewRegistryKind)
	if err := cmp.Or(err, b.checkTopicName(ctx, "view", d.Name)); err != nil {
		return nil, err
	}
	res := &sqlv1.CreateViewResponse{}
	d.Output, res.TopicExisted, err = b.ensureTopic(ctx, d.Name)
	if err != nil {
		return nil, err
	}
	result, err := b.call(ctx, viewRegistryGrain, d)
	res.Existed = result.GetExisted()
	return res, err
}

// DeleteView returns once the view can no longer commit.
func (b *Broker) DeleteView(ctx context.Context, name string) error {
	if _, err := b.View(ctx, name); err != nil {
		return err
	}
	_, err := b.call(ctx, viewRegistryGrain, &viewv1.Delete{Name: name})
	return err
}

// checkUnusedByViews can miss a view that is being created, which then fails in [Broker.CommitView].
func (b *Broker) checkUnusedByViews(ctx context.Context, topic string) error {
	views, err := b.Views(ctx)
	for _, d := range views {
		if d.Input.GetName() == topic || d.Name == topic {
			return &answer.Refusal{Code: codes.FailedPrecondition, Reason: queue.TopicInUse,
				Message: fmt.Sprintf("view %q uses topic %q; delete it first", d.Name, topic)}
		}
	}
	return err
}

// ViewState returns the committed state of a view.
func (b *Broker) ViewState(ctx context.Context, d *viewv1.Definition) (*viewv1.State, error) {
	get, err := b.grains.StartGet(ctx, queue.ViewGrain(d))()
	if err != nil {
		return nil, err
	}
	s := &viewv1.State{}
	return s, s.UnmarshalVT(get.State)
}

// CheckResult returns an error if a view's topic would refuse a message, which must not be delayed.
func CheckResult(topic *pb.Topic, m *pb.TopicMessage) error {
	if refusal := checkMessage(topic, m, m.SizeVT(), time.Time{}); refusal != nil {
		return refusal.In("result row: ")
	}
	return nil
}

// ViewOutput is what a view publishes with a checkpoint.
type ViewOutput struct {
	// Rows have passed [CheckResult]. Skipped is for the view's dead-letter topic.
	Rows, Skipped []*pb.TopicMessage
	// Hops is the most of any record that the rows came from.
	Hops uint64
}

func (b *Broker) envelopesOf(ctx context.Context, d *viewv1.Definition, out ViewOutput) ([]*brokerv1.Envelope, error) {
	if err := b.CheckTopic(ctx, d.Output); err != nil {
		return nil, err
	}
	records := pack(d.Output, &pb.PublishRequest{Messages: out.Rows})
	if len(out.Skipped) > 0 {
		topic, err := b.deadLetterTopic(ctx, d.Name, d.Input.GetName())
		if err != nil {
			return nil, err
		}
		records = append(records, pack(topic, &pb.PublishRequest{Messages: out.Skipped})...)
	}
	var envelopes []*brokerv1.Envelope
	for _, r := range records {
		envelopes = append(envelopes, r.envelope())
	}
	return envelopes, nil
}

// CommitView stores a checkpoint and publishes its output, or does neither. It continues from the state's version,
// which it advances.
func (b *Broker) CommitView(ctx context.Context, d *viewv1.Definition, s *viewv1.State, next *viewv1.Checkpoint,
	out ViewOutput) error {
	rest, err := b.envelopesOf(ctx, d, out)
	if err != nil {
		return err
	}
	for continues := false; ; continues = true {
		stage := &viewv1.Stage{Version: s.Version, Continues: continues}
		var event proto.Message = stage
		if stage.Envelopes, rest = queue.NextPart(rest); len(rest) == 0 {
			event = &viewv1.Commit{Stage: stage, Checkpoint: proto.CloneOf(next), RelayedHops: out.Hops}
		}
		result, err := b.call(ctx, queue.ViewGrain(d), event)
		if err != nil {
			return err
		}
		if s.Version++; len(rest) == 0 {
			s.Checkpoint, s.Hops, s.Error = next, out.Hops, ""
			return b.DrainView(ctx, d, out.Hops, result.Id)
		}
	}
}

// DrainView sends the envelopes that remain in a view's outbox.
func (b *Broker) DrainView(ctx context.Context, d *viewv1.Definition, hops, remaining uint64) error {
	for remaining > 0 {
		result, err := b.call(ctx, queue.ViewGrain(d), &viewv1.Drain{RelayedHops: hops})
		if err != nil {
			return err
		}
		remaining = result.Id
	}
	return nil
}

// FailView records why a view cannot advance from a version of its state.
func (b *Broker) FailView(ctx context.Context, d *viewv1.Definition, version uint64, reason string) error {
	_, err := b.call(ctx, queue.ViewGrain(d), &viewv1.Fail{Version: version, Error: reason})
	return err
}

// CheckTopic returns an error if a topic has been deleted, even if another one has its name. It accepts nil.
func (b *Broker) CheckTopic(ctx context.Context, t *pb.Topic) error {
	if t == nil {
		return nil
	}
	current, err := b.Topic(ctx, t.Name)
	if err == nil && current.Id != t.Id {
		return errorOf(queue.NoTopic(t.Name))
	}
	return err
}
