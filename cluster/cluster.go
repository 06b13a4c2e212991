// Package cluster is the layer that turns nodes into one system: it finds them, places the replicas of each shard on
// them, replicates the shards' journals, and takes requests to their leaders. Its code is in the packages below it.
//
// # How it is driven
//
// The decisions are made by pure packages, marked * below, which take inputs and the time and return effects. In
// production, package node connects them to clocks, disks and sockets through engine, controller and peer. The
// simulator in test/sim drives the same packages on virtual time.
//
// # What must hold
//
//   - A shard's owner is its Raft leader. Gossip never decides ownership, and a group's committed configuration
//     overrides the desired placement.
//   - An entry takes effect only at the position that it was made for.
//   - Requests between two nodes arrive once and in order, or the link is reported down. A request that a shard may
//     have accepted is not resent.
//   - The id of a deleted replica never returns, and a copy becomes a shard exactly at the split entry.
//   - Reads of other grains are never parked, so grains that read each other cannot deadlock.
//   - A segment stays while any manifest may list it.
//   - A scan returns each row once, also across splits, or fails.
//
// # Packages
//
//	network/
//	  membership    gossip
//	  transport     the links between nodes; frame* is their format
//	  peer          starts both, compares clocks, sends Raft snapshots and commands for the meta leader
//	  linkhealth*   judges the links by probes, and chooses the nodes that should not lead
//	  nodetls       keeps the node's certificates current
//	placement*      the meta group, which stores the desired placement, and the planner
//	  directory*    what this node knows of placement, leaders and reports; a relayed report keeps its age
//	  reconciler*   moves replicas toward the desired placement by local knowledge, and repeats lost steps
//	  leadership*   a node's health, its successors, and the steps of a leadership transfer
//	  controller    drives those two, and runs the planner on the meta leader
//	replication*    Raft groups and group commit
//	  multiraft*    steps the groups and batches their writes; never waits for a write
//	  replica*      a replica's queue and life cycle: Raft snapshots, checks, quarantine, deletion
//	  lookup*       reads or calls other grains before a turn, and parks the inputs that wait
//	  split*        copies a shard, and decides when to split it
//	  agreement*    finds replicas that differ from the others
//	  slots         records the turns that were running at a crash
//	  reserve       decides which writes may use the reserve of a full disk
//	  engine        the Raft loop, the append worker, the replicas' workers and the watchdog of turns
//	  memshard      one shard in memory and without Raft, for the tests of apps
//	routing*        finds the shard of a grain, and hands requests to its leader
//	  remote*       forwards them to other nodes
//	  intake        checks the events of clients
//	  shardcall     runs a typed read or write on a leader, and waits for it
//	  answer        the statuses and error reasons that clients receive
//	history/
//	  archiver*     seals, rewrites, replicates and collects segments
//	  expiry*       the calls to other shards that retention needs
//	  exporter      reads a node's replicas for a backup
//	  scan          reads across shards in pages, from the journal or its columnar copies
//	  columns       the format of those copies
//	  group         aggregates the events of an app on a leader
//	  published     decodes the messages in journal records
//	lifecycle/
//	  bootstrap     forms, joins and leaves a cluster; rejects copied or foreign data directories
//	  versions      the active cluster version and kind versions; holds an upgrade
//	  admin         status, drain, cordon, move and split
//	  statefulset   drains the pods that Kubernetes removes, and delays the stop of one that a quorum needs
//	capacity/
//	  flow*         admits bulk work by its commit latency, and refuses calls beyond capacity
//	  admission     one prioritized budget for the bytes and CPU time of background work
//	  tuning*       learns the node's settings by experiments; tuner applies them
//	telemetry/
//	  overview      what a node knows of its cluster, as plain data
//	  metrics       load and Prometheus metrics
//	  tracing       OpenTelemetry spans
package cluster
