package gateway

import v1 "github.com/granary-dev/granary/proto/granary/v1"

// methods declares the public API. A row has the method's path, its name in metrics and logs, and its handler.
// CONTRIBUTING.md has the steps for adding one.
var methods = []method{
	customUnary(v1.EventService_Publish_FullMethodName, "Publish", (*Gateway).publish),
	customUnary(v1.EventService_Ask_FullMethodName, "Ask", (*Gateway).askFor),
	bidiStream[streamRequest, v1.PublishStreamRequest](
		v1.EventService_PublishStream_FullMethodName, "PublishStream", (*Gateway).publishStream).
		overHTTP1("send batches to " + v1.EventService_Publish_FullMethodName),

	unary(v1.GrainService_Get_FullMethodName, "Get", (*Gateway).get),
	unary(v1.GrainService_History_FullMethodName, "History", (*Gateway).history),
	unary(v1.GrainService_List_FullMethodName, "List", (*Gateway).list),
	customUnary(v1.GrainService_Query_FullMethodName, "Query", (*Gateway).query),
	unary(v1.GrainService_ListReminders_FullMethodName, "ListReminders", (*Gateway).listReminders),

	unary(v1.KindService_List_FullMethodName, "ListKinds", (*Gateway).listKinds),
	unary(v1.KindService_Describe_FullMethodName, "Describe", (*Gateway).describe),

	unary(v1.StreamService_List_FullMethodName, "ListStreams", (*Gateway).listStreams),
	serverStream(v1.StreamService_Subscribe_FullMethodName, "Subscribe", (*Gateway).subscribe).
		overHTTP1("read one grain's records from " + v1.GrainService_History_FullMethodName),

	unary(v1.DeadLetterService_List_FullMethodName, "ListDeadLetters", (*Gateway).listDeadLetters),
	unary(v1.DeadLetterService_Get_FullMethodName, "GetDeadLetter", (*Gateway).getDeadLetter),
	unary(v1.DeadLetterService_Retry_FullMethodName, "RetryDeadLetter", (*Gateway).retry),
	unary(v1.DeadLetterService_Drop_FullMethodName, "DropDeadLetter", (*Gateway).drop),

	shardRead(v1.RepairService_ListSuspended_FullMethodName, "ListSuspended", (*Gateway).listSuspended, suspendedIn),
	shardWrite(v1.RepairService_Repair_FullMethodName, "RepairGrain", (*Gateway).repair, repairIn),

	unary(v1.ClusterService_Status_FullMethodName, "ClusterStatus", (*Gateway).clusterStatus),
	unary(v1.ClusterService_ListNodes_FullMethodName, "ListNodes", (*Gateway).listNodes),
	unary(v1.ClusterService_ListShards_FullMethodName, "ListShards", (*Gateway).listShards),
	unary(v1.ClusterService_Table_FullMethodName, "Table", (*Gateway).table),
	unary(v1.ClusterService_ListHotGrains_FullMethodName, "ListHotGrains", (*Gateway).listHotGrains),
	unary(v1.ClusterService_DrainNode_FullMethodName, "DrainNode", (*Gateway).drainNode),
	unary(v1.ClusterService_SplitShard_FullMethodName, "SplitShard", (*Gateway).splitShard).withoutRetries(),
	unary(v1.ClusterService_MoveShard_FullMethodName, "MoveShard", (*Gateway).moveShard),
	unary(v1.ClusterService_Plan_FullMethodName, "Plan", (*Gateway).plan),
}
