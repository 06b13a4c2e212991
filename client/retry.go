package client

// RetryConfig returns the gRPC service config for stock clients in any language; docs/retry.json is the same as a
// file. It makes five attempts over about four seconds, for idempotent methods only, and on another node where the
// target resolves to several. A node may ask for another delay with the trailer grpc-retry-pushback-ms.
//
// Publish, Ask, SendEvents, Rank and CallActor are idempotent only if every event or call has an id: a stock client
// that sends none must remove them from the list. [Dial] does that by itself. gRPC does not retry streams; [Producer]
// and [Subscription] do.
func RetryConfig() string {
	return `{
  "loadBalancingConfig": [{"round_robin": {}}],
  ` + methodConfig + `
}`
}

// ownConfig is what [Dial] uses: it stays with the node that it has.
const ownConfig = "{" + methodConfig + "}"

// methodConfig names methods, never whole services, so that a new RPC is not retried by accident.
const methodConfig = `"methodConfig": [{
    "name": [
      {"service": "granary.app.v1.AppService", "method": "ApplyApp"},
      {"service": "granary.messaging.v1.SubscriptionService", "method": "RestrictSubscription"},
      {"service": "granary.app.v1.AppService", "method": "ListApps"},
      {"service": "granary.app.v1.AppService", "method": "GetApp"},
      {"service": "granary.app.v1.AppService", "method": "GetAppVersion"},
      {"service": "granary.app.v1.AppService", "method": "GetAppStats"},
      {"service": "granary.app.v1.AppService", "method": "SendEvents"},
      {"service": "granary.app.v1.AppService", "method": "GetFeatures"},
      {"service": "granary.app.v1.AppService", "method": "PreviewEvent"},
      {"service": "granary.app.v1.AppService", "method": "ListErasures"},
      {"service": "granary.app.v1.AppService", "method": "PreviewDeletion"},
      {"service": "granary.app.v1.AppService", "method": "ExplainDecision"},
      {"service": "granary.app.v1.AppService", "method": "ChangeLists"},
      {"service": "granary.app.v1.AppService", "method": "GetLists"},
      {"service": "granary.app.v1.AppService", "method": "EditList"},
      {"service": "granary.app.v1.AppService", "method": "ReplaceList"},
      {"service": "granary.app.v1.AppService", "method": "GetListRows"},
      {"service": "granary.app.v1.AppService", "method": "Rank"},
      {"service": "granary.app.v1.AppService", "method": "AcceptTraining"},
      {"service": "granary.app.v1.ActorService", "method": "CallActor"},
      {"service": "granary.app.v1.ActorService", "method": "GetActor"},
      {"service": "granary.app.v1.ActorService", "method": "ListActorCalls"},
      {"service": "granary.app.v1.CatalogService", "method": "ListItems"},
      {"service": "granary.app.v1.CatalogService", "method": "RemoveItems"},
      {"service": "granary.app.v1.CatalogService", "method": "ReportFeed"},
      {"service": "granary.app.v1.CatalogService", "method": "CheckItems"},
      {"service": "granary.app.v1.LabelService", "method": "MatchLabels"},
      {"service": "granary.app.v1.RetractionService", "method": "RetractEvents"},
      {"service": "granary.app.v1.RetractionService", "method": "UndoImport"},
      {"service": "granary.app.v1.SourceService", "method": "SetSourceSecrets"},
      {"service": "granary.review.v1.ReviewService", "method": "ListCases"},
      {"service": "granary.review.v1.ReviewService", "method": "GetCase"},
      {"service": "granary.review.v1.ReviewService", "method": "MarkCase"},
      {"service": "granary.upgrade.v1.UpgradeService", "method": "HoldUpgrade"},
      {"service": "granary.upgrade.v1.UpgradeService", "method": "FinalizeUpgrade"},
      {"service": "granary.operations.v1.OperationsService", "method": "CordonNode"},
      {"service": "granary.operations.v1.OperationsService", "method": "SetLeaderZones"},
      {"service": "granary.operations.v1.OperationsService", "method": "RecordBackup"},
      {"service": "granary.sql.v1.SyncService", "method": "DescribeSync"},
      {"service": "granary.sql.v1.SyncService", "method": "FindRemovedRows"},
      {"service": "granary.v1.EventService", "method": "Publish"},
      {"service": "granary.v1.EventService", "method": "Ask"},
      {"service": "granary.messaging.v1.TopicService", "method": "CreateTopic"},
      {"service": "granary.messaging.v1.TopicService", "method": "ListTopics"},
      {"service": "granary.messaging.v1.TopicService", "method": "Publish"},
      {"service": "granary.messaging.v1.SubscriptionService", "method": "CreateSubscription"},
      {"service": "granary.messaging.v1.SubscriptionService", "method": "GetSubscription"},
      {"service": "granary.messaging.v1.SubscriptionService", "method": "ListSubscriptions"},
      {"service": "granary.messaging.v1.SubscriptionService", "method": "Ack"},
      {"service": "granary.messaging.v1.SubscriptionService", "method": "Extend"},
      {"service": "granary.messaging.v1.SubscriptionService", "method": "Release"},
      {"service": "granary.sql.v1.SQLService", "method": "Query"},
      {"service": "granary.sql.v1.SQLService", "method": "ListTables"},
      {"service": "granary.sql.v1.ViewService", "method": "CreateView"},
      {"service": "granary.sql.v1.ViewService", "method": "ListViews"},
      {"service": "granary.sql.v1.ViewService", "method": "GetView"},
      {"service": "granary.v1.GrainService", "method": "Get"},
      {"service": "granary.v1.GrainService", "method": "History"},
      {"service": "granary.v1.GrainService", "method": "List"},
      {"service": "granary.v1.GrainService", "method": "Query"},
      {"service": "granary.v1.GrainService", "method": "ListReminders"},
      {"service": "granary.v1.KindService", "method": "List"},
      {"service": "granary.v1.KindService", "method": "Describe"},
      {"service": "granary.v1.ClusterService", "method": "Status"},
      {"service": "granary.v1.ClusterService", "method": "ListNodes"},
      {"service": "granary.v1.ClusterService", "method": "ListShards"},
      {"service": "granary.v1.ClusterService", "method": "Table"},
      {"service": "granary.v1.ClusterService", "method": "ListHotGrains"},
      {"service": "granary.v1.ClusterService", "method": "DrainNode"},
      {"service": "granary.v1.ClusterService", "method": "Plan"},
      {"service": "granary.v1.DeadLetterService", "method": "List"},
      {"service": "granary.v1.DeadLetterService", "method": "Get"},
      {"service": "granary.v1.AuthService", "method": "WhoAmI"},
      {"service": "granary.v1.AuthService", "method": "ListKeys"},
      {"service": "granary.v1.AuthService", "method": "RevokeKey"},
      {"service": "granary.v1.AuthService", "method": "RevokeCertificate"},
      {"service": "granary.v1.AuthService", "method": "ListRevokedCertificates"},
      {"service": "granary.v1.RepairService", "method": "ListSuspended"},
      {"service": "granary.v1.RetentionService", "method": "ListPolicies"},
      {"service": "granary.v1.TuningService", "method": "GetTuning"},
      {"service": "granary.v1.StorageService", "method": "GetStorage"},
      {"service": "granary.v1.StorageService", "method": "CompactStorage"},
      {"service": "granary.v1.BackupService", "method": "ListJournals"},
      {"service": "granary.v1.ReplayService", "method": "ListRanges"},
      {"service": "granary.v1.ReplayService", "method": "ReadRecords"},
      {"service": "granary.v1.ReplayService", "method": "ReadStates"},
      {"service": "granary.v1.StreamService", "method": "List"}
    ],
    "retryPolicy": {
      "maxAttempts": 5,
      "initialBackoff": "0.1s",
      "maxBackoff": "5s",
      "backoffMultiplier": 3,
      "retryableStatusCodes": ["UNAVAILABLE", "RESOURCE_EXHAUSTED"]
    }
  }]`
