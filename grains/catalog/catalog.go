// Package catalog lists the kinds that come with Granary.
//
// Here lives the list and nothing else: to add a kind, write its folder under grains/ and its line in [Definitions]. Here
// never live handlers. Nothing under cluster/, actors/ or persistence/ imports this package: whoever wires a node hands
// the catalog in.
//
// Invariant: the list makes a catalog; [Builtin] cannot fail in a binary whose tests passed.
package catalog

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/product"
	"github.com/granary-dev/granary/grains/samples/demand"
	"github.com/granary-dev/granary/grains/samples/feed"
	"github.com/granary-dev/granary/grains/samples/heartbeat"
	"github.com/granary-dev/granary/grains/samples/inbox"
	"github.com/granary-dev/granary/grains/samples/instrument"
	"github.com/granary-dev/granary/grains/samples/job"
	"github.com/granary-dev/granary/grains/samples/lane"
	"github.com/granary-dev/granary/grains/samples/monitor"
	"github.com/granary-dev/granary/grains/samples/portfolio"
	"github.com/granary-dev/granary/grains/samples/probe"
	"github.com/granary-dev/granary/grains/samples/shipment"
	"github.com/granary-dev/granary/grains/user"
)

// Definitions are the built-in kinds, to be combined with kinds of one's own.
func Definitions() []*grains.Definition {
	core := []*grains.Definition{
		account.Kind.MustDefine(),
		merchant.Kind.MustDefine(),
		probe.Kind.MustDefine(),
		product.Kind.MustDefine(),
		user.Kind.MustDefine(),
	}
	return slices.Concat(core,
		grains.Optional(demand.Kind.MustDefine()),
		grains.Optional(feed.Kind.MustDefine()),
		grains.Optional(heartbeat.Kind.MustDefine()),
		grains.Optional(inbox.Kind.MustDefine(), job.Kind.MustDefine()),
		grains.Optional(instrument.Kind.MustDefine(), portfolio.Kind.MustDefine()),
		grains.Optional(lane.Kind.MustDefine(), shipment.Kind.MustDefine()),
		grains.Optional(monitor.Kind.MustDefine()),
	)
}

// Builtin is the catalog of the built-in kinds.
func Builtin() *grains.Catalog {
	c, err := grains.NewCatalog(Definitions()...)
	if err != nil {
		panic(err)
	}
	return c
}
