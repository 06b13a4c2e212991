package client

import (
	"encoding/json"
	"slices"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	operationsv1 "github.com/granary-dev/granary/proto/granary/operations/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	upgradev1 "github.com/granary-dev/granary/proto/granary/upgrade/v1"
)

// notIdempotent are the unary methods whose repetition has a second effect, or fails although the call succeeded.
var notIdempotent = []string{
	"granary.messaging.v1.TopicService.DeleteTopic",
	"granary.messaging.v1.SubscriptionService.DeleteSubscription",
	"granary.messaging.v1.SubscriptionService.Seek",
	"granary.messaging.v1.SubscriptionService.Pull",
	"granary.messaging.v1.SubscriptionService.Nack",
	"granary.messaging.v1.SubscriptionService.Resume",
	"granary.app.v1.AppService.DeleteApp",
	"granary.app.v1.AppService.RebuildApp",
	"granary.app.v1.SourceService.SendToSource",
	"granary.app.v1.AppService.DeleteEntity",
	"granary.app.v1.ActorService.DeleteActor",
	"granary.sql.v1.ViewService.DeleteView",
	"granary.sql.v1.ViewService.SkipViewRows",
	"granary.v1.StorageService.AbandonSegment",
	"granary.v1.AuthService.CreateKey",
	"granary.v1.ClusterService.SplitShard",
	"granary.v1.ClusterService.MoveShard",
	"granary.v1.DeadLetterService.Retry",
	"granary.v1.DeadLetterService.Drop",
	"granary.v1.RepairService.Repair",
	"granary.v1.RetentionService.SetPolicy",
	"granary.v1.RetentionService.ResumeRetention",
	"granary.v1.RetentionService.DeleteGrain",
}

func TestEveryRPCIsClassifiedForRetries(t *testing.T) {
	var config struct {
		MethodConfig []struct {
			Name []struct{ Service, Method string }
		}
	}
	if err := json.Unmarshal([]byte(RetryConfig()), &config); err != nil {
		t.Fatal(err)
	}
	retried := map[string]bool{}
	for _, c := range config.MethodConfig {
		for _, n := range c.Name {
			retried[n.Service+"."+n.Method] = true
		}
	}
	check := func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				m := methods.Get(j)
				name := string(m.FullName())
				once := m.IsStreamingClient() || m.IsStreamingServer() || slices.Contains(notIdempotent, name)
				if retried[name] == once {
					t.Errorf("%s must be either in RetryConfig, or a stream or in notIdempotent", name)
				}
				delete(retried, name)
			}
		}
		return true
	}
	protoregistry.GlobalFiles.RangeFilesByPackage("granary.v1", check)
	protoregistry.GlobalFiles.RangeFilesByPackage("granary.messaging.v1", check)
	protoregistry.GlobalFiles.RangeFilesByPackage("granary.app.v1", check)
	protoregistry.GlobalFiles.RangeFilesByPackage(sqlv1.File_granary_sql_v1_view_proto.Package(), check)
	protoregistry.GlobalFiles.RangeFilesByPackage(reviewv1.File_granary_review_v1_review_proto.Package(), check)
	protoregistry.GlobalFiles.RangeFilesByPackage(upgradev1.File_granary_upgrade_v1_upgrade_proto.Package(), check)
	protoregistry.GlobalFiles.RangeFilesByPackage(
		operationsv1.File_granary_operations_v1_operations_proto.Package(), check)
	if len(retried) > 0 {
		t.Errorf("methodConfig names whole services or unknown methods: %v", retried)
	}
}
