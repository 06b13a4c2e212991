package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/client"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// call is one request in the form of each interface that offers it.
type call struct {
	// rpc serves gRPC, the Go client unless it has a function for the job, and HTTP unless that has a plain route.
	rpc, client, grpcOnly rpc
	route, body           string
	// script has a verb of the scripts in callers, and its arguments.
	script []any
	// args and stdin are those of the CLI.
	args     []string
	stdin    string
	postgres func(context.Context, *smallPostgres) (any, error)
	// want is a regular expression that the text of the reply must match.
	want string
	// effect may be nil. It is a read, whose reply matches once the call has had its effect.
	effect *call
}

type rpc func(context.Context, grpc.ClientConnInterface) (any, error)

func (r rpc) or(other rpc) rpc {
	if r == nil {
		return other
	}
	return r
}

// unary returns the call of a method with the response type R.
func unary[R any](method string, request proto.Message) rpc {
	return func(ctx context.Context, conn grpc.ClientConnInterface) (any, error) {
		response := new(R)
		return response, conn.Invoke(ctx, method, request, response)
	}
}

// expect adds the pattern of the reply. A number must be a whole word.
func (c call) expect(pattern any) call {
	c.want = fmt.Sprint(pattern)
	if _, isText := pattern.(string); !isText {
		c.want = `\b` + c.want + `\b`
	}
	return c
}

// causes adds the read that shows the call's effect.
func (c call) causes(read call) call {
	c.effect = &read
	return c
}

// inPostgres adds a statement that does the same job.
func (c call) inPostgres(statement string, args ...any) call {
	c.postgres = func(ctx context.Context, s *smallPostgres) (any, error) {
		return collect(s.conn.Query(ctx, statement, args...))
	}
	return c
}

func cliCall(stdin string, args ...string) call { return call{args: args, stdin: stdin} }

func sendCall(app, event string, events ...string) call {
	c := cliCall(strings.Join(events, "\n"), "app", "send", app, event)
	c.rpc = unary[appv1.SendEventsResponse](appv1.AppService_SendEvents_FullMethodName,
		&appv1.SendEventsRequest{App: app, Event: event, Events: events})
	c.route, c.body = "/apps/"+app+"/events/"+event, events[0]
	c.script = []any{"decide", app, event, json.RawMessage(c.body)}
	if len(events) > 1 {
		c.body = "[" + strings.Join(events, ",") + "]"
		c.script = []any{"send", app, event, json.RawMessage(c.body)}
	}
	return c
}

func labelCall(app, event, label, id string) call {
	c := sendCall(app, label+"_label", fmt.Sprintf(`{"id":%q,"value":true}`, id))
	c.script, c.args = []any{"label", app, label, id}, []string{"app", "label", app, label, id}
	return c.causes(labelled(&appv1.ExplainDecisionRequest{App: app, Event: event, Id: id}, label))
}

// labelled expects a true label of a decision.
func labelled(decision *appv1.ExplainDecisionRequest, label string) call {
	return call{rpc: unary[appv1.ExplainDecisionResponse](appv1.AppService_ExplainDecision_FullMethodName, decision)}.
		expect(`"name":\s*"` + label + `",\s*"value":\s*true`)
}

// markCall marks the case of a decision as fraud.
func markCall(decision *appv1.ExplainDecisionRequest) call {
	marked := call{rpc: unary[reviewv1.GetCaseResponse](reviewv1.ReviewService_GetCase_FullMethodName,
		&reviewv1.GetCaseRequest{Decision: decision})}.expect("STATE_FRAUD")
	return call{rpc: unary[reviewv1.MarkCaseResponse](reviewv1.ReviewService_MarkCase_FullMethodName,
		&reviewv1.MarkCaseRequest{Decision: decision, State: reviewv1.State_STATE_FRAUD})}.
		causes(marked.causes(labelled(decision, "fraud")))
}

func featuresCall(app, entity, key string) call {
	return call{
		rpc: unary[appv1.GetFeaturesResponse](appv1.AppService_GetFeatures_FullMethodName,
			&appv1.GetFeaturesRequest{App: app, Entity: entity, Keys: []string{key}}),
		route: "/apps/" + app + "/entities/" + entity, body: fmt.Sprintf(`{"keys":[%q]}`, key),
		script: []any{"features", app, entity, key}, args: []string{"app", "get", app, entity, key},
	}
}

func listCall(app, list, key string) call {
	return call{
		rpc: unary[appv1.EditListResponse](appv1.AppService_EditList_FullMethodName,
			&appv1.EditListRequest{App: app, List: list, Add: []*appv1.ListRow{{Key: key}}}),
		route: "/apps/" + app + "/lists/" + list + "/edit", body: fmt.Sprintf(`{"add":[{"key":%q}]}`, key),
		script: []any{"list", app, list, key}, args: []string{"app", "list", app, list, "--add", key},
	}
}

func rankCall(app, event, body string) call {
	request := &appv1.RankRequest{App: app, Event: event, Json: body}
	return call{
		rpc: unary[appv1.RankResponse](appv1.AppService_Rank_FullMethodName, request),
		client: func(ctx context.Context, conn grpc.ClientConnInterface) (any, error) {
			return client.Rank(ctx, conn, request)
		},
		route: "/apps/" + app + "/rank/" + event, body: body,
		script: []any{"rank", app, event, json.RawMessage(body)}, args: []string{"app", "rank", app, event, body},
	}
}

func actorCall(a client.Actor, method, args string) call {
	return call{
		rpc: unary[appv1.CallActorResponse](appv1.ActorService_CallActor_FullMethodName,
			&appv1.CallActorRequest{App: a.App, Actor: a.Type, Key: a.Key, Method: method, Json: args}),
		client: func(ctx context.Context, conn grpc.ClientConnInterface) (result any, err error) {
			err = client.CallActor(ctx, conn, a, method, json.RawMessage(args), &result)
			return result, err
		},
		route: "/apps/" + a.App + "/actors/" + a.Type + "/" + a.Key + "/" + method, body: args,
		script: []any{"call", a.App, a.Type, a.Key, method, json.RawMessage(args)},
		args:   []string{"app", "call", a.App, a.Type + "/" + a.Key, method, args},
	}
}

// askCall sends an event. The reply may be nil.
func askCall(grain string, event, reply proto.Message) call {
	name, text, binary := encode(event)
	return call{
		rpc: unary[granaryv1.AskResponse](granaryv1.EventService_Ask_FullMethodName, &granaryv1.AskRequest{
			Event: &granaryv1.Event{Grain: grain, Type: name, Payload: &granaryv1.Event_Protobuf{Protobuf: binary}}}),
		client: func(ctx context.Context, conn grpc.ClientConnInterface) (any, error) {
			_, err := client.Ask(ctx, conn, grain, event, reply)
			return reply, err
		},
		route:  granaryv1.EventService_Ask_FullMethodName,
		body:   fmt.Sprintf(`{"event":{"grain":%q,"type":%q,"json":%s}}`, grain, name, text),
		script: []any{"ask", grain, name, json.RawMessage(text)}, args: []string{"ask", grain, name, text},
	}
}

func queryCall(grain string, query, reply proto.Message) call {
	name, text, binary := encode(query)
	return call{
		rpc: unary[granaryv1.QueryResponse](granaryv1.GrainService_Query_FullMethodName,
			&granaryv1.QueryRequest{Grain: grain, Type: name, Query: &granaryv1.QueryRequest_Protobuf{Protobuf: binary}}),
		client: func(ctx context.Context, conn grpc.ClientConnInterface) (any, error) {
			_, err := client.Query(ctx, conn, grain, query, reply)
			return reply, err
		},
		route:  granaryv1.GrainService_Query_FullMethodName,
		body:   fmt.Sprintf(`{"grain":%q,"type":%q,"json":%s}`, grain, name, text),
		script: []any{"query", grain, name, json.RawMessage(text)}, args: []string{"grain", "query", grain, name, text},
	}
}

func encode(m proto.Message) (name, text string, binary []byte) {
	binary, _ = proto.Marshal(m) // the table's messages are valid
	return string(proto.MessageName(m).Name()), protojson.MarshalOptions{}.Format(m), binary
}

// sqlCall takes a statement about $table.
func sqlCall(statement string) call {
	text := granaryDialect.Replace(statement)
	return call{
		rpc:    unary[sqlv1.QueryResponse](sqlv1.SQLService_Query_FullMethodName, &sqlv1.QueryRequest{Sql: text}),
		script: []any{"sql", text}, args: []string{"sql", text},
	}.inPostgres(postgresDialect.Replace(statement))
}

// publishCall uses each text as its message's key too.
func publishCall(topic string, texts []string) call {
	request, lines := &messagingv1.PublishRequest{Topic: topic, BatchId: texts[0]}, ""
	for _, text := range texts {
		request.Messages = append(request.Messages, &messagingv1.TopicMessage{Key: text, Data: []byte(text)})
		lines += text + ":" + text + "\n"
	}
	c := cliCall(lines, "topic", "publish", topic, "--key-separator", ":")
	c.rpc = unary[messagingv1.PublishResponse](messagingv1.TopicService_Publish_FullMethodName, request)
	c.client = func(ctx context.Context, conn grpc.ClientConnInterface) (any, error) {
		return nil, client.NewTopicProducer(conn, topic, client.TopicProducerOptions{}).Publish(ctx, request.Messages...)
	}
	c.script = []any{"publish", topic, texts}
	stored := fmt.Sprintf("SELECT 'stored ' || count(*) FROM %s WHERE key IN ('%s')", topic, strings.Join(texts, "','"))
	return c.causes(sqlCall(stored).expect(fmt.Sprintf(`stored %d\b`, len(texts))))
}

// consumeCall receives and acknowledges n messages.
func consumeCall(subscription string, n int) call {
	c := cliCall("", "consume", subscription, "--max", fmt.Sprint(n))
	c.script = []any{"consume", subscription, n}
	c.rpc = func(ctx context.Context, conn grpc.ClientConnInterface) (any, error) {
		service := messagingv1.NewSubscriptionServiceClient(conn)
		pulled, err := service.Pull(ctx, &messagingv1.PullRequest{Subscription: subscription, Consumer: "bench",
			MaxMessages: uint32(n), MinMessages: uint32(n), Wait: durationpb.New(time.Minute)})
		if err != nil {
			return nil, err
		}
		ack := &messagingv1.AckRequest{Subscription: subscription, Lease: pulled.Lease}
		for _, m := range pulled.Messages {
			ack.AckIds = append(ack.AckIds, m.AckId)
		}
		_, err = service.Ack(ctx, ack)
		return pulled, err
	}
	c.client = func(ctx context.Context, conn grpc.ClientConnInterface) (any, error) {
		consumer := client.NewConsumer(conn, subscription, client.ConsumerOptions{})
		defer consumer.Close()
		batch, err := consumer.Pull(ctx, client.PullOptions{Min: n, Max: n, Wait: time.Minute})
		if err != nil {
			return nil, err
		}
		return &messagingv1.PullResponse{Messages: batch.Messages}, batch.Ack(ctx, batch.Messages...)
	}
	return c
}
