package main

import (
	"fmt"
	"slices"
)

// inFlightPerShard is the number of unanswered payments in cluster-shards.
const inFlightPerShard = 25

// clusterWorkloads measure what distribution costs smallApp. limited has the quotas of scale-out.
func clusterWorkloads(o *options, calls, limited variant) []workload {
	calls.small, calls.newCards, calls.nodes, calls.keys, calls.history = true, true, 3, o.cards, o.history
	postgres := calls.as("postgres")
	calls.limits = []limit{{degraded, new(0.0)}, {refused, nil}, {peerFrames, nil}, {peerMessages, nil}}
	client := calls.with(func(v *variant) { v.combined = true })
	json := calls.with(func(v *variant) { v.overHTTP = true })
	streams := calls.with(func(v *variant) { v.lanes, v.batch = historyInFlight/appBatch, appBatch })
	withQuota := func(v *variant) { v.hostShares, v.quota = limited.hostShares, limited.quota }

	overHTTP, withClient := json.byShards("granary-http", o.shards), client.byShards("granary-client", o.shards)
	counts := o.shards
	if counts == nil {
		counts = []int{16, 256}
	}
	sharded := streams.byShards("granary", counts)
	for i, n := range counts {
		sharded[i].lanes = max(1, n*inFlightPerShard/appBatch)
	}
	three := streams.with(withQuota).byShards("granary", o.shards)
	var six []variant
	var doubling []goal
	for i := range three {
		if o.shards == nil {
			three[i].shards = limited.shards
		}
		six = append(six, three[i].with(func(v *variant) { v.name, v.nodes, v.lanes = v.name+"-six", 6, 2*v.lanes }))
		doubling = append(doubling, goal{six[i].name, three[i].name, 1.8})
	}
	overloaded := func(v *variant) {
		withQuota(v)
		v.overload, v.limits = true, overloadLimits
	}
	return []workload{
		{"cluster-callers", "64 callers on three nodes, and on PostgreSQL with two standbys", rate,
			slices.Concat(overHTTP, withClient, postgres),
			slices.Concat(against(postgres[0], overHTTP, 0.7), against(postgres[0], withClient, 0),
				against(overHTTP[0], overHTTP[1:], 0))},
		{"cluster-shards", "Streamed decisions on three nodes, with 25 in flight per shard", serverCPU,
			sharded, against(sharded[0], sharded[1:], 1.3)},
		{"cluster-scale-out", "Streamed decisions on three and six nodes with equal CPU quotas", rate,
			slices.Concat(three, six), doubling},
		{"cluster-overload", "Callers that wait 0.5 s, at twice and four times the capacity of three nodes", goodput4x,
			slices.Concat(json.with(overloaded).byShards("granary-http", o.shards),
				client.with(overloaded).byShards("granary-client", o.shards)), nil},
	}
}

// byShards returns a copy for each shard count, or one with the default count.
func (v variant) byShards(name string, counts []int) (variants []variant) {
	if counts == nil {
		return v.as(name)
	}
	for _, v.shards = range counts {
		variants = append(variants, v.as(fmt.Sprint(name, "-", v.shards))...)
	}
	return variants
}

func against(reference variant, subjects []variant, target float64) (goals []goal) {
	for _, v := range subjects {
		goals = append(goals, goal{v.name, reference.name, target})
	}
	return goals
}
