// Package remote takes requests to shards that other nodes lead.
//
// Here live the form in which requests and answers travel between nodes, the tracker of the requests under way
// ([Calls]), the [Router] of a node of a cluster, and its [Server], which answers for the shards that the node leads. Here
// never live connections, goroutines or clocks: node hands in what carries bytes, who leads which shard, and the
// time.
//
// Invariant: each request is answered once. What may have been taken by a shard is not sent a second time, and what was
// certainly not taken is sent again in the order in which it came.
//
// # What is sent again
//
// A batch is done with by the first node that may have taken it. It goes elsewhere only when a node says that it took
// nothing of it, or when it never left. Where the link to a node is lost behind a batch, its events are answered as
// Unavailable: only their publisher can send them again, with the same ids or under the next epoch of its session. Reads
// change nothing, and are asked again until somebody answers.
//
// # Order
//
// The batches of all publishers of a node to one shard form a lane. All that are under way in a lane are at one node.
// When one of them comes back (the node does not lead the shard, or has no room) nothing more is sent until all others
// under way are answered; then those that came back are sent again, in the order in which they were handed in, and behind
// them what was held up meanwhile. The node that sent the first one back must not take one behind it, in whatever moment
// that arrives: each batch carries the order of its lane, which grows when the lane starts over, and the server refuses
// what came under an order that it has sent something back from. So no batch of a session overtakes another, and a shard
// without room costs a session no reconnect.
//
// Asks have one event and no session, and may wait for minutes; they, reads and settlements go their own way.
package remote
