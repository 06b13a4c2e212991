// Package sample has the apps and events that the tests of package node share with those of the apps.
package sample

import (
	"fmt"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// CountingApp counts the payments of cards and shops. It gives the shops some options, such as "ttl: 1s,".
func CountingApp(name, shopOptions string) string {
	return fmt.Sprintf(`
app: %s
events: {payment: {fields: {id: string, at: time, card: string, shop: string}, id: id, time: at}}
entities:
  card: {key: card, features: {all: {count: payment}, recent: {count: payment, over: 1h}}}
  shop: {key: shop, %s features: {all: {count: payment}}}`, name, shopOptions)
}

// Payment returns an event of [CountingApp] and [DecidingApp].
func Payment(id any, card, shop string) string {
	return fmt.Sprintf(`{"id":"%v","card":%q,"shop":%q}`, id, card, shop)
}

// DecidingApp decides on payments, counts the frauds of shops and learns from them.
const DecidingApp = `
app: pay
events: {payment: {fields: {id: string, at: time, card: string, shop: string}, id: id, time: at}}
entities:
  card: {key: card, features: {all: {count: payment}}}
  shop: {key: shop, features: {frauds: {count: fraud}}}
labels: {fraud: {of: payment, otherwise: false}}
models: {own: {learn: fraud}}
decide: {payment: {entity: card, rules: [{name: many, when: card.all > 100, then: decline}]}}`

// ListingApp decides by a list of networks.
const ListingApp = `
app: pay
edition: 2
events: {payment: {fields: {id: string, card: string, ip: string}, id: id}}
lists: {places: {type: cidr, columns: {country: string}}}
entities: {card: {key: card, features: {all: {count: payment}}}}
decide: {payment: {rules: [{name: abroad, when: "lists.places[ip].country == 'FR'", then: review}]}}
`

// Network returns a key of the list of [ListingApp].
func Network(i int) string { return fmt.Sprintf("10.0.%d.0/24", i) }

// PlacesAbroad returns rows that make [ListingApp] review payments.
func PlacesAbroad(networks ...int) (rows []*appv1.ListRow) {
	for _, i := range networks {
		rows = append(rows, &appv1.ListRow{Key: Network(i), Json: `{"country":"FR"}`})
	}
	return rows
}

// SearchApp ranks the newest items of a category.
const SearchApp = `
app: store
edition: 2
events:
  catalog: {fields: {item: string, category: string, stock: int}}
  home: {fields: {visitor: string, category: string}}
lists: {hidden: {type: string}}
labels: {clicked: {of: home_shown, otherwise: false}}
entities:
  visitor: {key: visitor, features: {lists: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}, seen: {count: home_shown}, clicks: {count: clicked}}}
  shelf: {key: category, stale: 1ms, features: {fresh: {last: catalog.item, n: 20}}}
rank:
  home:
    each: item
    from: [request, shelf.fresh]
    where: "!(item in lists.hidden) && (!has(item.stock) || item.stock > 0)"
    stale: 200ms`

// RankedKeys concatenates the keys of a list.
func RankedKeys(r *appv1.Ranking) (keys string) {
	for _, item := range r.GetItems() {
		keys += item.Key
	}
	return keys
}
