// Command cards is a small online service on Granary: it publishes card payments in order and exactly once, asks whether
// one more is allowed, asks an account what it usually does, and reads the alerts that came of it all. It needs a node:
//
//	granary dev &
//	go run ./examples/cards
//
// It imports the client and the messages, and nothing of the server.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/client"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// patience is how long all of it may take: while no node answers, the client tries again until its context ends.
const patience = 30 * time.Second

func main() {
	target := flag.String("target", cmp.Or(os.Getenv("GRANARY_TARGET"), "127.0.0.1:7080"), "HOST:PORT of a node")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	conn, err := dial(*target)
	if err == nil {
		err = run(ctx, os.Stdout, conn)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "cards: %v\nnext: granary dev --listen %s\n", err, *target)
		os.Exit(1)
	}
}

// dial uses the credentials in GRANARY_CERTS_DIR, GRANARY_TOKEN and the CLI's other variables, if any.
func dial(target string) (*grpc.ClientConn, error) {
	options, err := client.CredentialsFromEnv().DialOptions()
	if err != nil {
		return nil, err
	}
	return client.Dial(target, options...)
}

// run does each thing once and says what came of it.
func run(ctx context.Context, out io.Writer, conn grpc.ClientConnInterface) error {
	now := time.Now()
	card := fmt.Sprintf("cards-%d", now.UnixNano()) // a new one each time
	if err := pay(ctx, out, conn, card, now); err != nil {
		return fmt.Errorf("publish payments: %w", err)
	}
	if err := authorize(ctx, out, conn, card); err != nil {
		return fmt.Errorf("ask for authorization: %w", err)
	}
	if err := profile(ctx, out, conn, card); err != nil {
		return fmt.Errorf("query the profile: %w", err)
	}
	if err := alerts(ctx, out, conn, card); err != nil {
		return fmt.Errorf("subscribe to alerts: %w", err)
	}
	return nil
}

// pay publishes thirty small payments, one a day, and then a huge one somewhere else. A producer numbers its events: what is
// sent again over a new connection is not counted again, and the order stays.
func pay(ctx context.Context, out io.Writer, conn grpc.ClientConnInterface, card string, now time.Time) error {
	producer, err := client.NewProducer(conn, client.ProducerOptions{})
	if err != nil {
		return err
	}
	defer producer.Close()
	refused := 0
	for day := range 31 {
		e := &accountv1.Charged{TransactionId: fmt.Sprint("t-", day), Merchant: "corner-shop", AmountCents: 2_000 + int64(day)*10}
		if day == 30 {
			e.Merchant, e.AmountCents = "far-away", 900_000
		}
		payload, err := proto.Marshal(e)
		if err != nil {
			return err
		}
		err = producer.Publish(ctx, &granaryv1.Event{
			Grain: "account/" + card, Type: "Charged", Time: timestamppb.New(now.AddDate(0, 0, day-30)),
			Payload: &granaryv1.Event_Protobuf{Protobuf: payload},
		}, func(r client.Result) {
			if r.Err != nil {
				refused++
			}
		})
		if err != nil {
			return err
		}
	}
	if err := producer.Flush(ctx); err != nil {
		return err
	}
	fmt.Fprintf(out, "published 31 payments to account/%s, %d failed\n", card, refused)
	return nil
}

// authorize asks for a decision. The reply comes once the account's turn has been committed.
func authorize(ctx context.Context, out io.Writer, conn grpc.ClientConnInterface, card string) error {
	var d accountv1.Decision
	if _, err := client.Ask(ctx, conn, "account/"+card, &accountv1.Authorize{TransactionId: "next", Merchant: "corner-shop", AmountCents: 2_500}, &d); err != nil {
		return err
	}
	fmt.Fprintf(out, "authorize 25.00 at the corner shop: approved %t, score %d\n", d.GetApproved(), d.GetScore())
	return nil
}

// profile asks a question, which changes nothing.
func profile(ctx context.Context, out io.Writer, conn grpc.ClientConnInterface, card string) error {
	var p accountv1.ProfileReply
	if _, err := client.Query(ctx, conn, "account/"+card, &accountv1.Profile{}, &p); err != nil {
		return err
	}
	fmt.Fprintf(out, "profile: %d payments, %d.%02d on average\n", p.GetCount(), p.GetMeanCents()/100,
		p.GetMeanCents()%100)
	return nil
}

// alerts follows the card's alerts until that of its last payment. The merchant assesses a payment after the account
// has acknowledged it, so a feed with UntilLive could end before the alert is published.
func alerts(ctx context.Context, out io.Writer, conn grpc.ClientConnInterface, card string) error {
	s := client.Subscribe(ctx, conn, &granaryv1.SubscribeRequest{
		Source:    &granaryv1.SubscribeRequest_Stream{Stream: "fraud.alerts"},
		From:      &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING},
		KeyPrefix: card, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF,
	})
	defer s.Close()
	n := 0
	for item, err := range s.Items() {
		if err != nil {
			return err
		}
		var a accountv1.Alert
		if err := a.UnmarshalVT(item.GetMessage().GetPayloadProtobuf()); err != nil {
			return err
		}
		n++
		fmt.Fprintf(out, "alert: %s on %s, score %d, reasons %v\n", a.GetTransactionId(), item.GetGrain(), a.GetScore(),
			a.GetReasons())
		if a.GetTransactionId() == "t-30" {
			break
		}
	}
	fmt.Fprintf(out, "total alerts: %d\n", n)
	return nil
}
