package kinds

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Cases and reviews with one event have no snapshot, so every later release replays that event against its recorded
// digest. A different state here needs a new version of the kind.
func TestFirstEventsKeepTheirStates(t *testing.T) {
	const (
		event  = `event {type: "sale" json: "{}"} time: 5 arrived: 6 owner: "shop/card/a" `
		judged = event + `judgment {decision {outcome: "review"}} `
		labels = `labels {label: 7 probability: 1 since: 3} labels {label: 8} `
		flag   = `flag {review: "r" entities: "card/a" label: 7 label_name: "fraud"} `
		early  = `id: 7 name: "fraud" value: true time: 9 arrived: 10`
	)
	parse := func(m proto.Message, text string) proto.Message {
		if err := prototext.Unmarshal([]byte(text), m); err != nil {
			t.Fatal(err)
		}
		return m
	}
	sale := app.CaseGrain("shop/sale/1")
	for _, test := range []struct {
		grain       string
		event, want proto.Message
	}{
		{sale, parse(&pb.Open{}, judged+labels+flag), parse(&pb.Case{}, `opened {`+judged+`}`+flag+
			`verdicts {label: 7 open: true sampled: true since: 3} verdicts {label: 8 open: true sampled: true}`)},
		{sale, parse(&pb.Open{}, event+labels+`backfill: true`), parse(&pb.Case{}, `opened {`+event+`backfill: true}`+
			`verdicts {label: 7 open: true since: 3} verdicts {label: 8 open: true}`)},
		{sale, parse(&pb.Label{}, early), parse(&pb.Case{}, `verdicts {label: 7 latest {`+early+`} dated: true}`)},
		{review.Grain("r"), parse(&pb.OpenReview{}, `event {`+judged+flag+`} repeat: true`),
			parse(&pb.Review{}, `opened {event {`+judged+flag+`} repeat: true}`)},
	} {
		c := newMemoryCluster(t)
		c.publish(test.grain, grainstest.Event{Message: test.event})
		if got := c.State(test.grain); !proto.Equal(got, test.want) {
			t.Errorf("after %v:\ngot  %v\nwant %v", test.event, got, test.want)
		}
	}
}
