package webhook

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/messaging/broker"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func TestEventOfAnActorsMessage(t *testing.T) {
	published := &appv1.ActorMessage{App: "bank", Actor: "wallet", Key: "a/b", Json: `{"n":[1,9007199254740993]}`}
	data, _ := published.MarshalVT()
	m := &pb.Message{Grain: "granary.outlet/bank/3", Key: "wallet/a/b", Type: string(proto.MessageName(published)),
		Data: data}
	broker.AsJSON(m)
	event, err := encodeEvent("app.actors/bank", m)
	for _, want := range []string{`"subject":"granary.actor/bank/wallet/a/b"`,
		`"data":{"actor":"wallet","app":"bank","key":"a/b","value":{"n":[1,"9007199254740993"]}}`} {
		if err != nil || !strings.Contains(string(event), want) {
			t.Errorf("got %s, %v; want %s in it", event, err, want)
		}
	}
}
