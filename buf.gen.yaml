# Every package under proto/ gets its Go code next to it; what has a service gets grpc code too, and
# connect code if browsers and HTTP/1.1 clients may call it.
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
  - local: [go, run, -modfile=tools/gen.mod, tools/codecs.go]
    out: proto
    opt: paths=source_relative
    strategy: all
    # This code is three times the size of protoc-gen-go's. List a new package only if it is on a hot path.
    types: [granary.account.v1, granary.actor.v1, granary.app.v1, granary.auth.v1, granary.baseline.v1, granary.broker.v1,
      granary.demand.v1, granary.entity.v1,
      granary.feed.v1, granary.fraud.v1, granary.gossip.v1, granary.heartbeat.v1, granary.importlog.v1,
      granary.inbox.v1, granary.instrument.v1, granary.job.v1, granary.lane.v1, granary.merchant.v1,
      granary.messaging.v1, granary.meta.v1, granary.monitor.v1, granary.peer.v1, granary.portfolio.v1,
      granary.probe.v1, granary.product.v1, granary.remote.v1, granary.retention.v1, granary.scan.v1,
      granary.shipment.v1, granary.sql.v1, granary.trees.v1, granary.user.v1, granary.v1, granary.view.v1,
      granary.window.v1]
  - local: [go, tool, -modfile=tools/gen.mod, protoc-gen-connect-go]
    out: proto
    opt: paths=source_relative
    strategy: all
    exclude_types: [granary.peer.v1.PeerService, granary.peer.v1.ArchiveService, granary.peer.v1.TaskService,
      granary.baseline.v1.BaselineService, granary.messaging.v1.TopicService, granary.messaging.v1.SubscriptionService,
      granary.sql.v1.SQLService, granary.sql.v1.ViewService, granary.app.v1.AppService, granary.app.v1.BacktestService,
      granary.app.v1.CatalogService, granary.app.v1.LabelService, granary.app.v1.RetractionService,
      granary.app.v1.SourceService, granary.review.v1.ReviewService, granary.upgrade.v1.UpgradeService,
      granary.sql.v1.SyncService, granary.operations.v1.OperationsService, granary.app.v1.RevenueService,
      granary.app.v1.ActorService]
