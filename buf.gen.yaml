# Every package under proto/ gets its Go code next to it, and gRPC code if it has a service.
version: v2
inputs:
  - directory: proto
plugins:
  - local: [go, tool, -modfile=tools/gen.mod, protoc-gen-go]
    out: proto
    opt: paths=source_relative
    strategy: all
  - local: [go, tool, -modfile=tools/gen.mod, protoc-gen-go-grpc]
    out: proto
    opt: paths=source_relative
    strategy: all
  - local: [go, run, -modfile=tools/gen.mod, tools/codecs/codecs.go, tools/codecs/share.go]
    out: proto
    opt: paths=source_relative
    strategy: all
    # Fast codecs double the code to compile. List a new package only if it is on a hot path.
    types: [granary.account.v1, granary.actor.v1, granary.app.v1, granary.auth.v1, granary.baseline.v1, granary.broker.v1,
      granary.demand.v1, granary.entity.v1,
      granary.feed.v1, granary.fraud.v1, granary.gossip.v1, granary.heartbeat.v1, granary.importlog.v1,
      granary.inbox.v1, granary.instrument.v1, granary.job.v1, granary.lane.v1, granary.merchant.v1,
      granary.messaging.v1, granary.meta.v1, granary.monitor.v1, granary.peer.v1, granary.portfolio.v1,
      granary.probe.v1, granary.product.v1, granary.remote.v1, granary.retention.v1, granary.scan.v1,
      granary.shipment.v1, granary.sql.v1, granary.trees.v1, granary.user.v1, granary.v1, granary.view.v1,
      granary.window.v1]
