package gateway

import v1 "github.com/granary-dev/granary/proto/granary/v1"

// methods declares the public API. A row has the method's path, its name in metrics and logs, its handler and its
// access, without which it is denied. CONTRIBUTING.md has the steps for adding one.
var methods = []method{
	customUnary(v1.EventService_Publish_FullMethodName, "Publish", (*Gateway).publish).needs(publishEvents),
	customUnary(v1.EventService_Ask_FullMethodName, "Ask", (*Gateway).askFor).needs(publishEvents).latencySensitive(),
	bidiStream[streamRequest, v1.PublishStreamRequest](
		v1.EventService_PublishStream_FullMethodName, "PublishStream", (*Gateway).publishStream).needs(streamEvents).
		overHTTP1("send batches to " + v1.EventService_Publish_FullMethodName),
	bidiStream[multiplexRequest, v1.MultiplexRequest](
		v1.MultiplexService_Multiplex_FullMethodName, "Multiplex", (*Gateway).multiplex).needs(carriesCalls),

	unary(v1.GrainService_Get_FullMethodName, "Get", (*Gateway).get).needs(readGrain).latencySensitive(),
	unary(v1.GrainService_History_FullMethodName, "History", (*Gateway).history).needs(readGrain),
	unary(v1.GrainService_List_FullMethodName, "List", (*Gateway).list).needs(readKind),
	customUnary(v1.GrainService_Query_FullMethodName, "Query", (*Gateway).query).needs(readGrain).latencySensitive(),
	unary(v1.GrainService_ListReminders_FullMethodName, "ListReminders", (*Gateway).listReminders).needs(readKind),

	unary(v1.KindService_List_FullMethodName, "ListKinds", (*Gateway).listKinds).needs(anyRole),
	unary(v1.KindService_Describe_FullMethodName, "Describe", (*Gateway).describe).needs(anyRole),

	unary(v1.StreamService_List_FullMethodName, "ListStreams", (*Gateway).listStreams).needs(anyRole),
	serverStream(v1.StreamService_Subscribe_FullMethodName, "Subscribe", (*Gateway).subscribe).needs(readSource).
		overHTTP1("read one grain's records from " + v1.GrainService_History_FullMethodName),

	unary(v1.DeadLetterService_List_FullMethodName, "ListDeadLetters", (*Gateway).listDeadLetters).needs(readKind),
	unary(v1.DeadLetterService_Get_FullMethodName, "GetDeadLetter", (*Gateway).getDeadLetter).needs(readGrain),
	unary(v1.DeadLetterService_Retry_FullMethodName, "RetryDeadLetter", (*Gateway).retry).needs(adminGrain),
	unary(v1.DeadLetterService_Drop_FullMethodName, "DropDeadLetter", (*Gateway).drop).needs(adminGrain),

	shardRead(v1.RepairService_ListSuspended_FullMethodName, "ListSuspended", (*Gateway).listSuspended, suspendedIn).
		needs(readKind),
	shardWrite(v1.RepairService_Repair_FullMethodName, "RepairGrain", (*Gateway).repair, repairIn).needs(adminGrain),
	serverStream(v1.RepairService_RebuildKind_FullMethodName, "RebuildKind", (*Gateway).rebuildKind).needs(adminKind),

	unary(v1.RetentionService_SetPolicy_FullMethodName, "SetRetention", (*Gateway).setPolicy).needs(adminPolicy),
	unary(v1.RetentionService_ListPolicies_FullMethodName, "ListRetention", (*Gateway).listPolicies).needs(anyRole),
	unary(v1.RetentionService_ResumeRetention_FullMethodName, "ResumeRetention", (*Gateway).resumeRetention).
		needs(adminCluster),
	shardWrite(v1.RetentionService_DeleteGrain_FullMethodName, "DeleteGrain", (*Gateway).deleteGrain, deleteIn).
		needs(adminGrain),

	unary(v1.ClusterService_Status_FullMethodName, "ClusterStatus", (*Gateway).clusterStatus).needs(monitoring),
	unary(v1.ClusterService_ListNodes_FullMethodName, "ListNodes", (*Gateway).listNodes).needs(topology),
	unary(v1.ClusterService_ListShards_FullMethodName, "ListShards", (*Gateway).listShards).needs(monitoring),
	unary(v1.ClusterService_Table_FullMethodName, "Table", (*Gateway).table).needs(topology),
	unary(v1.ClusterService_ListHotGrains_FullMethodName, "ListHotGrains", (*Gateway).listHotGrains).needs(monitoring),
	unary(v1.ClusterService_DrainNode_FullMethodName, "DrainNode", (*Gateway).drainNode).needs(adminCluster),
	unary(v1.ClusterService_SplitShard_FullMethodName, "SplitShard", (*Gateway).splitShard).
		needs(adminCluster).withoutRetries(),
	unary(v1.ClusterService_MoveShard_FullMethodName, "MoveShard", (*Gateway).moveShard).needs(adminCluster),
	unary(v1.ClusterService_Plan_FullMethodName, "Plan", (*Gateway).plan).needs(monitoring),

	unary(v1.StorageService_GetStorage_FullMethodName, "GetStorage", (*Gateway).getStorage).needs(monitoring),
	unary(v1.StorageService_CompactStorage_FullMethodName, "CompactStorage", (*Gateway).compactStorage).
		needs(adminCluster),
	unary(v1.StorageService_AbandonSegment_FullMethodName, "AbandonSegment", (*Gateway).abandonSegment).
		needs(adminCluster).withoutRetries(),

	unary(v1.TuningService_GetTuning_FullMethodName, "GetTuning", (*Gateway).getTuning).needs(monitoring),

	unary(v1.AuthService_WhoAmI_FullMethodName, "WhoAmI", (*Gateway).whoAmI).needs(self),
	unary(v1.AuthService_CreateKey_FullMethodName, "CreateKey", (*Gateway).createKey).
		needs(adminCredentials).withoutRetries(),
	unary(v1.AuthService_ListKeys_FullMethodName, "ListKeys", (*Gateway).listKeys).needs(adminCredentials),
	unary(v1.AuthService_RevokeKey_FullMethodName, "RevokeKey", (*Gateway).revokeKey).needs(adminCredentials),
	unary(v1.AuthService_RevokeCertificate_FullMethodName, "RevokeCertificate", (*Gateway).revokeCertificate).
		needs(adminCredentials),
	unary(v1.AuthService_ListRevokedCertificates_FullMethodName, "ListRevokedCertificates", (*Gateway).listRevoked).
		needs(adminCredentials),

	unary(v1.ReplayService_ListRanges_FullMethodName, "ListRanges", (*Gateway).listRanges).needs(readKind),
	unary(v1.ReplayService_ReadRecords_FullMethodName, "ReadRecords", (*Gateway).readRecords).needs(readKind),
	unary(v1.ReplayService_ReadStates_FullMethodName, "ReadStates", (*Gateway).readStates).needs(readKind),

	unary(v1.BackupService_ListJournals_FullMethodName, "ListJournals", (*Gateway).listJournals).needs(adminBackup),
	export(v1.BackupService_ExportCheckpoint_FullMethodName, "ExportCheckpoint", Exporter.Checkpoint).needs(adminBackup),
	export(v1.BackupService_ExportJournal_FullMethodName, "ExportJournal", Exporter.Journal).needs(adminBackup),
	export(v1.BackupService_ExportSegment_FullMethodName, "ExportSegment", Exporter.Segment).needs(adminBackup),
}
