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
  - local: [go, tool, -modfile=tools/gen.mod, protoc-gen-go-vtproto]
    out: proto
    opt: [paths=source_relative, features=marshal+unmarshal+unmarshal_unsafe+size]
    strategy: all
    exclude_types: [granary.stateless.v1] # the SDK imports it, and depends only on protobuf
  - local: [go, tool, -modfile=tools/gen.mod, protoc-gen-connect-go]
    out: proto
    opt: paths=source_relative
    strategy: all
    exclude_types: [granary.peer.v1.PeerService, granary.peer.v1.ArchiveService, granary.baseline.v1.BaselineService,
      granary.messaging.v1.TopicService, granary.messaging.v1.SubscriptionService,
      granary.sql.v1.SQLService, granary.sql.v1.ViewService]
