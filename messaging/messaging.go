// Package messaging is the layer of topics and subscriptions. Its code is in the packages below it.
//
// A message is part of a journal record: a grain has published it, or a client has appended it to a topic's grain.
// The positions and leases of subscriptions are the states of the kinds in grains/system/queue.
//
// The gateway calls package broker to publish, pull and acknowledge, and drives package subscription for each live
// stream. Package feed supervises a node's long-lived workers: the webhooks and Kafka clients of package connector,
// views, and the broker's Feeder. The Feeder merges an app's subscriptions by event time with package align, and
// delivers them through interfaces that the layer apps implements, in the types of package ordered.
//
// Invariant: this layer holds only caches, so any node can serve any call, and a worker can move to another node.
package messaging
