package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

const shopWithOrders = `app: a
edition: 2
events:
  home: {fields: {visitor: string}}
  ban: {fields: {visitor: string, item: string, cents: int}}
  order: {fields: {id: string, visitor: string, cents: int}, id: id}
  back: {fields: {order: string, cents: int, total: double}}
entities:
  visitor: {key: visitor, features: {banned: {last: ban.item, n: 9}}}
  item: {key: item, features: {bans: {count: ban}}}
rank: {home: {each: item, from: request, %s}}
`

func TestRevenue(t *testing.T) {
	const split = "split: visitor, revenue: "
	for _, c := range [][2]string{
		{split + "{orders: order.cents}", "revenue: {orders: order.cents}"},
		{split + "{orders: order.cents, refunds: back.cents, by: back.order}", "refunds: back.cents, by: back.order}"},
		{"revenue: {orders: order.cents}", "needs split"},
		{split + "{}", "needs the amount of an order"},
		{split + "{orders: order}", "write EVENT.FIELD"},
		{split + "{orders: ordr.cents}", `did you mean "order"`},
		{split + "{orders: order.id}", "needs int or double"},
		{split + "{orders: home_shown.position}", "unknown event"},
		{split + "{orders: back.cents}", "back has no key of the split"},
		{split + "{orders: order.cents, refunds: back.cents}", "name the order with by"},
		{split + "{orders: order.cents, refunds: order.cents}", "its own type of event"},
		{split + "{orders: order.cents, by: back.order}", "by needs the refund's field"},
		{split + "{orders: ban.cents, refunds: back.cents, by: back.order}", "ban has none"},
		{split + "{orders: order.cents, refunds: back.total, by: back.order}", "minor units"},
	} {
		s, _, err := parse(fmt.Sprintf(shopWithOrders, c[0]))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(spec.DescribeRank(s.Rank[0]))
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%s: got %s, want %s", c[0], got, c[1])
		}
	}
}

func TestWhereThatEmptiesNewVisitorsLists(t *testing.T) {
	for where, want := range map[string]bool{
		"!(item in visitor.banned)":                         true,
		"item.bans < 3 && !(item in visitor.banned)":        true,
		"!has(visitor.banned) || !(item in visitor.banned)": false,
		"has(visitor.banned) && item in visitor.banned":     false,
	} {
		_, _, err := parse(fmt.Sprintf(shopWithOrders, "where: '"+where+"'"))
		if (err != nil) != want || want && !strings.Contains(err.Error(), "visitor.banned is null") {
			t.Errorf("%s: got %v", where, err)
		}
	}
}
