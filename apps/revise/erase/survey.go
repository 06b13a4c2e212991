package erase

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// survey is what the deletion of a key erases. It is complete before anything is deleted, because only the key's
// history leads to some of it.
type survey struct {
	*Service
	name   string
	app    *registry.App
	entity *plan.Entity
	// key is a grain key, and hash names its erasure.
	key  string
	hash uint64
	// oneGeneration says that the request has the form ENTITY@GENERATION.
	oneGeneration bool
	// isPerson says that the request has with_owners, and that the key may be a person's.
	isPerson   bool
	withOwners bool
	references plan.References
	// keyReaders find the entity's keys, by the type of event.
	keyReaders map[string][]*plan.Reference

	// These grain keys are deleted. own has the key, followed by its old and dependent keys. owners has a person's other
	// keys, and ownerDependents the keys that contain those. unmarked has equal keys that may be someone else's.
	own, owners, ownerDependents, unmarked []string
	// erased has the grains whose events are deleted, including the label stores.
	erased      map[string]bool
	labelStores []string
	// cleared names the entities in which only dependent keys have counted those events.
	cleared []string

	// found has the events that are erased whole, and were outside those grains when they were found, by owner and seq.
	found map[string]map[uint64]bool
	// exclusive has the keys of found that store nobody else's events.
	exclusive map[string]bool
	// named has the grain keys that the erased events name, and parties those among them that may be personal.
	named, parties map[string]bool
	// values has the texts of the erased events.
	values map[string]bool

	// gaps has the parts of the journals without anything of the scope. It may be nil.
	gaps *search.Gaps

	scope    *pb.Scope
	response *appv1.DeleteEntityResponse
	// cachedFor is how long nodes may still use their copies of the changed states.
	cachedFor time.Duration
	// job is nil in a preview.
	job *job
}

// newSurvey checks a request.
func (s *Service) newSurvey(ctx context.Context, req *appv1.DeleteEntityRequest) (*survey, error) {
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	v := &survey{Service: s, name: req.App, app: a, erased: map[string]bool{}, exclusive: map[string]bool{},
		found: map[string]map[uint64]bool{}, named: map[string]bool{}, parties: map[string]bool{}, values: map[string]bool{},
		response: &appv1.DeleteEntityResponse{Erased: map[string]uint32{}, Redacted: map[string]uint32{}}}
	err = v.resolveKey(req)
	if err != nil {
		return nil, err
	}
	v.withOwners, v.isPerson = req.WithOwners, req.WithOwners && v.mayBePerson()
	v.hash = app.KeyHash(v.key)
	v.scope = &pb.Scope{App: v.name, Key: v.clientKey(), Item: v.isItem(), PairedSeries: a.PairedSeries(),
		Erased: &pb.ErasedKey{Entity: v.entity.GrainName(), Hash: v.hash}}
	return v, nil
}

// run deletes nothing.
func (s *survey) run(ctx context.Context) error {
	steps := []func(context.Context) error{s.prepare, s.addOwn, s.findOwn}
	if s.isPerson {
		steps = append(steps, s.classify, s.addOwners, s.findKeptLabels)
	}
	steps = append(steps, s.readErased, s.findPersonalKeys, s.findOwnActors, s.recallScope, s.readMessages, s.findTexts,
		s.checkExistence, s.report)
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *survey) resolveKey(req *appv1.DeleteEntityRequest) (err error) {
	// The grains of an earlier version may store events that have to be erased.
	const earlier = "to delete a key of an earlier version, use granary grain delete " + app.EntityKind + "/APP/ENTITY/KEY"
	a := s.app
	named := cmp.Or(a.Active.Entity(req.Entity), a.Newest().Entity(req.Entity))
	s.entity = cmp.Or(named, plan.FindGeneration(a.State, req.Entity))
	s.oneGeneration = named == nil
	if s.entity == nil {
		return answer.InvalidCode(codes.NotFound, registry.UnknownEntity, "entity", "%s; %s",
			spelling.Unknown("entity", req.Entity, spec.Names(a.Active.Entities)), earlier)
	}
	active, newest := s.active(), a.Newest().ByGrainName(s.entity.GrainName())
	if named != nil && active != nil && newest != nil && active.Generation != newest.Generation {
		return &answer.Refusal{Code: codes.FailedPrecondition, Reason: registry.KeyChanging, Message: fmt.Sprintf(
			"version %d changes the key of %s, so the key may stand for two people; repeat the deletion with the new key "+
				"once that version is active, or roll it back", a.Pending.Number, s.entity.Name)}
	}
	s.key, err = s.entity.ParseKey(req.Key)
	if err != nil {
		return answer.Invalid(registry.InvalidKey, "key", "%v; %s", err, earlier)
	}
	return nil
}

// active returns the entity in the active version, or nil.
func (s *survey) active() *plan.Entity { return s.app.Active.ByGrainName(s.entity.GrainName()) }

// isItem reports whether the key stands for a product, so that the events which name it are other people's.
func (s *survey) isItem() bool { return s.active() != nil && s.app.Active.IsItem(s.active()) }

// clientKey returns the key as clients write it.
func (s *survey) clientKey() string { return s.key[len(s.entity.Prefix):] }

// prepare reads the app's versions, and waits for the lines, aliases and samples that are on their way.
func (s *survey) prepare(ctx context.Context) (err error) {
	s.references, err = s.Locate.References(ctx, s.app)
	if err != nil {
		return err
	}
	ofKey := s.references
	for _, g := range plan.Generations(s.app.State) {
		if s.oneGeneration && plan.Prefix(g.App, g.Entities[0]) == s.entity.Prefix {
			ofKey, err = plan.References{Events: ofKey.Events}.With(g)
		}
	}
	if err != nil {
		return err
	}
	s.keyReaders = ofKey.Keys(s.entity.GrainName())
	s.addRules(s.entity, s.keyReaders, s.clientKey())
	s.nameKey()
	return s.drain(ctx, s.name, nil)
}

// addOwn adds the grains that every deletion of the key erases.
func (s *survey) addOwn(ctx context.Context) error {
	s.addOwnGrain(s.key)
	if !s.oneGeneration {
		err := s.addOldKeys(ctx)
		if err != nil {
			return err
		}
	}
	dependents, err := s.dependentsOf(ctx, s.entity, s.key)
	for _, key := range dependents {
		s.addOwnGrain(key)
	}
	return err
}

func (s *survey) addOwnGrain(key string) {
	if !s.erased[key] {
		s.own = append(s.own, key)
		s.erased[key] = true
	}
}

func (s *survey) findOwn(ctx context.Context) error {
	err := s.findLabels(ctx, s.own)
	if err != nil {
		return err
	}
	return s.findKey(ctx)
}

func (s *survey) checkExistence(ctx context.Context) error {
	for _, key := range slices.Concat(s.own, s.owners, s.unmarked) {
		get, err := s.Grains.StartGet(ctx, app.EntityGrain(key))()
		if err != nil && answer.Of(err).Reason != answer.LogicMissing {
			return err
		}
		if err != nil || get.Seq > 0 { // a suspended grain cannot be read
			s.response.Existed = true
			break
		}
	}
	return nil
}

// findKeptLabels finds the labels of a person's events in grains that stay, such as the refund of an order on a shared
// computer.
func (s *survey) findKeptLabels(ctx context.Context) error { return s.findLabels(ctx, s.keptGrains()) }

func (s *survey) note(id entities.RecordID) {
	if s.found[id.Owner] == nil {
		s.found[id.Owner] = map[uint64]bool{}
	}
	s.found[id.Owner][id.Seq] = true
}

// erases reports whether an event is erased whole.
func (s *survey) erases(id entities.RecordID) bool {
	return s.erased[id.Owner] || s.found[id.Owner][id.Seq]
}

// keptGrains returns the keys of the grains that stay and have found events, in order.
func (s *survey) keptGrains() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.found)), func(key string) bool { return s.erased[key] })
}
