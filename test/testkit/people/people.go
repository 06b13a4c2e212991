// Package people has the life of one person in each template, for the tests of erasure. Every key, id and free text
// that is only theirs has their name.
package people

import (
	"context"
	"fmt"
	"maps"
	"strings"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/examples/apps"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Life is what one person does in a template. WHO stands for their name.
type Life struct {
	// Entity has their key, unless the template has only actors.
	Entity string
	// Actors are theirs, as ACTOR/KEY, although no event's field says so.
	Actors []string
	// Steps are each the name of an event, a source or a list, or ACTOR/KEY.METHOD, and then JSON.
	Steps []string
}

const sharedCard = `"payment_method_details":{"card":{"fingerprint":"c"}}`

// Lives has one for each template.
var Lives = map[string]Life{
	"card-fraud": {Entity: "card", Steps: []string{
		`payment {"id":"WHO-1","card":"WHO","shop":"s","device":"d","cents":5,"email":"WHO@mail"}`,
		`payment {"id":"WHO-2","card":"WHO","shop":"club","device":"WHO-phone","cents":900000}`,
		`chargeback {"payment":"WHO-1","card":"WHO","email":"WHO@mail"}`,
	}},
	"takeover": {Entity: "user", Steps: []string{
		`login {"id":"WHO-1","user":"WHO","ip":"192.0.2.7","device":"WHO-phone","country":"WHO-land","password_ok":true}`,
		`login {"id":"WHO-2","user":"WHO","ip":"WHO-home","device":"WHO-pc","country":"DE","password_ok":true}`,
		`report {"login":"WHO-1","was_me":false,"email":"WHO@mail"}`,
	}},
	"stripe": {Entity: "customer", Steps: []string{
		webhook("charge.succeeded", `"id":"WHO-1","customer":"WHO","currency":"eur","amount":5,"captured":true,`+sharedCard),
		webhook("charge.dispute.created", `"charge":"WHO-1","reason":"fraudulent"`),
		webhook("charge.dispute.funds_withdrawn", `"id":"WHO-d","charge":"WHO-1","currency":"eur","amount":5`),
		webhook("charge.failed", `"id":"WHO-2","customer":"WHO","currency":"eur","amount":5,`+sharedCard), // is reviewed
	}},
	"stripe-checkout": {Entity: "customer", Steps: []string{
		`payment {"id":"WHO-1","customer":"WHO","card":"c","device":"d","cents":5,"email":"WHO@mail"}`,
		`payment {"id":"WHO-2","customer":"WHO","card":"WHO-card","device":"d","cents":5,"card_country":"WHO-land"}`,
		webhook("charge.succeeded", `"id":"WHO-charge","metadata":{"attempt":"WHO-1"}`),
		webhook("charge.failed", `"metadata":{"attempt":"WHO-2"}`),
		webhook("charge.dispute.created", `"charge":"WHO-charge","reason":"fraudulent"`),
	}},
	"store": {Entity: "user", Steps: []string{
		`catalog {"item":"tee","category":"tops","price":20,"stock":5}`,
		`catalog {"item":"cap","category":"hats","price":10,"stock":5}`,
		`view {"visitor":"WHO-phone","item":"cap"}`,
		`home {"id":"WHO-list","visitor":"WHO-phone","email":"WHO@mail"}`,
		`click {"list":"WHO-list","visitor":"WHO-phone","item":"tee","email":"WHO@mail"}`,
		`login {"visitor":"WHO-phone","user":"WHO"}`,
		`similar {"id":"WHO-similar","visitor":"WHO-phone","user":"WHO","page":"cap","email":"WHO@mail"}`,
		`similar_click {"list":"WHO-similar","visitor":"WHO-phone","item":"tee"}`,
		`cart {"id":"WHO-cart","visitor":"WHO-laptop","user":"WHO","contents":["cap"],"email":"WHO@mail"}`,
		`cart_click {"list":"WHO-cart","visitor":"WHO-laptop","item":"tee"}`,
		`ban {"visitor":"WHO-phone","user":"WHO","item":"cap"}`,
		`order {"id":"WHO-1","visitor":"WHO-laptop","user":"WHO","items":["tee","cap"],"cents":30}`,
		`order {"id":"WHO-2","user":"WHO","items":["tee"],"cents":20}`,
		`refund {"id":"WHO-r","order":"WHO-1","cents":10,"email":"WHO@mail"}`,
		`catalog {"item":"mug","category":"cups","price":5,"stock":5}`,
		`login {"visitor":"library","user":"WHO"}`,
		`home {"id":"WHO-shared","visitor":"library","user":"WHO"}`,
		`click {"list":"WHO-shared","visitor":"library","item":"mug"}`,
		`order {"id":"WHO-3","visitor":"library","user":"WHO","items":["cap"],"cents":10}`,
		`refund {"id":"WHO-r3","order":"WHO-3","cents":10}`,
	}},
	"checkout": {Entity: "card", Actors: []string{"order/WHO-1", "order/WHO-2"}, Steps: []string{
		`delivery {"item":"tent","units":5}`,
		`order/WHO-2.checkout {"item":"tent","units":1,"card":"WHO","cents":900}`,
		`order/WHO-1.checkout {"item":"tent","units":1,"card":"WHO","cents":900000}`, // is declined
	}},
	"wallet": {Actors: []string{"wallet/WHO"}, Steps: []string{
		`wallet/WHO.deposit {"cents":500}`,
		`wallet/WHO.hold {"id":"WHO-hold","cents":5}`,
		`wallet/WHO.transfer {"to":"shop","cents":200}`,
		`wallet/shop.transfer {"to":"WHO","cents":50}`,
	}},
}

// webhook returns a step that delivers one of Stripe's events, with an address that no field reads.
func webhook(kind, members string) string {
	return fmt.Sprintf(`stripe {"id":"WHO-%s","type":%[1]q,"livemode":true,"data":{"object":{"email":"WHO@mail",%s}}}`,
		kind, members)
}

// Apply applies a template, and returns the name of its app, which gets a prefix.
func Apply(ctx context.Context, conn grpc.ClientConnInterface, template, prefix string) (string, error) {
	files := apps.Template(template)
	source := strings.Replace(files["app.yaml"], "\napp: ", "\napp: "+prefix, 1)
	maps.DeleteFunc(files, func(name, _ string) bool { return !strings.HasSuffix(name, ".star") })
	_, err := appv1.NewAppServiceClient(conn).ApplyApp(ctx, &appv1.ApplyAppRequest{Source: source, Scripts: files})
	_, name, _ := strings.Cut(source, "\napp: ")
	return strings.Fields(name)[0], err
}

// Step takes one of a person's steps in an app. It can be repeated.
func (l Life) Step(ctx context.Context, conn grpc.ClientConnInterface, app, who string, step int) (err error) {
	name, body, _ := strings.Cut(strings.ReplaceAll(l.Steps[step], "WHO", who), " ")
	id, client := fmt.Sprint(who, "-step-", step), appv1.NewAppServiceClient(conn)
	switch actor, call, isCall := strings.Cut(name, "/"); {
	case isCall:
		key, method, _ := strings.Cut(call, ".")
		_, err = appv1.NewActorServiceClient(conn).CallActor(ctx,
			&appv1.CallActorRequest{App: app, Actor: actor, Key: key, Method: method, Json: body, RequestId: id})
	case name == "stripe":
		_, err = appv1.NewSourceServiceClient(conn).SendToSource(ctx,
			&appv1.SendToSourceRequest{App: app, Source: name, Body: []byte(body)})
	case name == "home" || name == "similar" || name == "cart":
		_, err = client.Rank(ctx, &appv1.RankRequest{App: app, Event: name, Json: body, Fresh: true})
	default:
		_, err = client.SendEvents(ctx, &appv1.SendEventsRequest{App: app, Event: name, Events: []string{body},
			WaitAll: true, BatchId: fmt.Sprintf("%x", id)})
	}
	return err
}

// Erase erases a person from an app. It can be repeated.
func (l Life) Erase(ctx context.Context, conn grpc.ClientConnInterface, app, who string) error {
	for _, name := range l.Actors {
		actor, key, _ := strings.Cut(strings.ReplaceAll(name, "WHO", who), "/")
		_, err := appv1.NewActorServiceClient(conn).DeleteActor(ctx,
			&appv1.DeleteActorRequest{App: app, Actor: actor, Key: key})
		if err != nil {
			return err
		}
	}
	if l.Entity == "" {
		return nil
	}
	_, err := appv1.NewAppServiceClient(conn).DeleteEntity(ctx,
		&appv1.DeleteEntityRequest{App: app, Entity: l.Entity, Key: who, WithOwners: true})
	return err
}
