package app

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// RegistryGrain returns the grain of an app.
func RegistryGrain(app string) string { return RegistryKind + "/" + app }

// RegistryRef returns the grain of the app that a grain key belongs to.
func RegistryRef(key string) grains.Ref {
	app, _, _ := strings.Cut(key, "/")
	return grains.Ref{Kind: RegistryKind, Key: app}
}

// EntityGrain returns the grain with a key of [EntityKind].
func EntityGrain(key string) string { return EntityKind + "/" + key }

// EntityRef is [EntityGrain] for a lookup.
func EntityRef(key string) grains.Ref { return grains.Ref{Kind: EntityKind, Key: key} }

// KeyHash stands for an entity's grain key where the key itself must not be stored.
func KeyHash(key string) uint64 { return xxhash.Sum64String(key) }

// Combiners is the number of an app's combiners.
const Combiners = 64

// CombinerGrain returns one of an app's combiners.
func CombinerGrain(app string, n int) string { return CombinerKind + "/" + app + "/" + strconv.Itoa(n) }

// CombinerKey is the same for all events of an owner, which keeps their order.
func CombinerKey(owner string) string {
	return RegistryRef(owner).Key + "/" + strconv.Itoa(int(KeyHash(owner)%Combiners))
}

// PartGrain returns the grain of one part of a backfill.
func PartGrain(app string, since int64, index int) string {
	return fmt.Sprintf("%s/%s/%d/%d", BackfillKind, app, since, index)
}

// DeletionRef returns the grain that knows when the entity with a grain key was last deleted.
func DeletionRef(key string) grains.Ref {
	return grains.Ref{Kind: DeletionsKind, Key: RegistryRef(key).Key + "/" + strconv.FormatUint(KeyHash(key), 16)}
}

// DeletionMarker returns the grain that records a user's request to delete an entity or an actor.
func DeletionMarker(g grains.Ref) grains.Ref {
	if g.Kind == EntityKind {
		return DeletionRef(g.Key)
	}
	return DeletionRef(g.Key + "\x00" + g.Kind) // another version may have an entity with the actor's name
}

// ActorHash is the [KeyHash] of an actor's grain key. It differs from that of an entity with the same name.
func ActorHash(key string) uint64 { return KeyHash(key + "\x00" + ActorKind) }

// PersonKey returns the key under which an app's deletions note that a grain key was erased as a person's.
func PersonKey(key string) string { return key + "\x00person" }

// ErasureID names the erasure of the grain key with a [KeyHash].
func ErasureID(hash uint64, withOwners bool) string {
	if withOwners {
		return fmt.Sprintf("%016x-owners", hash)
	}
	return fmt.Sprintf("%016x", hash)
}

// ErasureRef returns the grain of the unfinished erasure with an [ErasureID].
func ErasureRef(app, id string) grains.Ref { return grains.Ref{Kind: ErasureKind, Key: app + "/" + id} }

// ErasureLogKey returns the key of the grain of [DeletionsKind] whose history has a Deletion for each erasure of an
// app.
func ErasureLogKey(app string) string { return app + "/erasures" }

// ErasedCopiesKey returns the key of the grain of [DeletionsKind] that tells synced copies what else an app's erasures
// have removed. Its history has [pb.KeptEvents] with each [ErasedTextHash] and [ErasedEventHash].
func ErasedCopiesKey(app string) string { return app + "/copies" }

// ErasedTextHash stands for a text that an erasure has removed everywhere.
func ErasedTextHash(text string) uint64 { return KeyHash("\x00text\x00" + text) }

// ErasedEventHash stands for an event that was erased whole, although its owner stays.
func ErasedEventHash(owner string, seq uint64) uint64 {
	return KeyHash(owner + "\x00" + strconv.FormatUint(seq, 10))
}

// FirstRetractionGrain returns the grain that gets a Deletion before an app's first RetractEvent. Its history has
// the retractions of deleted owners.
func FirstRetractionGrain(app string) string { return DeletionsKind + "/" + RetractionsKey(app) }

// RetractionsKey returns the key of the [FirstRetractionGrain].
func RetractionsKey(app string) string { return app + "/retractions" }

// CaseGrain returns the grain with a key from [plan.CaseKey].
func CaseGrain(key string) string { return CaseKind + "/" + key }

// ModelGrain returns the grain with a key from [plan.LabelKey] or [plan.ModelKey].
func ModelGrain(key string) string { return ModelKind + "/" + key }

// ModelRef is [ModelGrain] for a lookup.
func ModelRef(key string) grains.Ref { return grains.Ref{Kind: ModelKind, Key: key} }

// ListsGrain returns the grain with an app's lists.
func ListsGrain(app string) string { return ListsKind + "/" + app }

// ListsRef returns the grain with the lists of the app that a grain key belongs to.
func ListsRef(key string) grains.Ref { return grains.Ref{Kind: ListsKind, Key: RegistryRef(key).Key} }

// ListPartGrain returns the grain with a key of [ListPartKind].
func ListPartGrain(key string) string { return ListPartKind + "/" + key }

const tallyBits = 4

// Tallies is the number of an app's tallies.
const Tallies = 1 << tallyBits

// TallyKey returns the key of one of an app's tallies.
func TallyKey(app string, n int) string { return app + "/" + strconv.Itoa(n) }

// TallyGrainOf returns the tally to which a grain sends. It uses the bits of the hash that choose a grain's shard, so
// one shard sends to few tallies, in large batches.
func TallyGrainOf(sender grains.Ref) string {
	var buffer [160]byte
	name := append(append(append(append(buffer[:0], 0), sender.Kind...), 0), sender.Key...)
	return TallyKind + "/" + TallyKey(RegistryRef(sender.Key).Key, int(xxhash.Sum64(name)>>(64-tallyBits)))
}

// FaultsGrain returns the grain to which the nodes report an app's faults.
func FaultsGrain(app string) string { return FaultsKind + "/" + app }

// OrderGrain returns the grain that knows in which order an app's history was loaded.
func OrderGrain(app string) string { return OrderKind + "/" + app }

// SourcesGrain returns the grain with the secrets of an app. A deleted app of the same name had another.
func SourcesGrain(name string, s *pb.App) string {
	return SourcesKind + "/" + name + "/" + strconv.FormatUint(uint64(s.Deletions), 10)
}

// TimerGrain returns the grain with a key of [TimerKind].
func TimerGrain(key string) string { return TimerKind + "/" + key }

// TimerQueueKey returns the key of the grain whose history has the due timers of a queue. The shared one has no name.
func TimerQueueKey(app, queue string) string {
	if queue == "" {
		return app
	}
	return app + "/" + queue
}

// TimerQueueGrain returns the grain with a [TimerQueueKey].
func TimerQueueGrain(app, queue string) string {
	return TimerQueueKind + "/" + TimerQueueKey(app, queue)
}

// TimerProgressGrain returns the grain with the positions in an app's queues. A deleted app of that name had another.
func TimerProgressGrain(name string, s *pb.App) string {
	return TimerQueueGrain(name, strconv.FormatUint(uint64(s.Deletions), 10))
}

// TimerOutagesGrain returns the grain with the heartbeat of an app's timers.
func TimerOutagesGrain(name string, s *pb.App) string {
	return TimerProgressGrain(name, s) + "/outages"
}

// TimerNotesGrain returns the grain that sums an app's [pb.TimerNote] events. No timer can have its name.
func TimerNotesGrain(app string) string { return TimerQueueGrain(app, "-notes") }

// ActorGrain returns the grain with a key of [ActorKind].
func ActorGrain(key string) string { return ActorKind + "/" + key }
