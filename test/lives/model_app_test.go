package lives

import (
	"maps"
	"slices"
	"time"
)

// ShopTTL is far longer than a life without idle time takes.
const ShopTTL = time.Hour

// Entities lists the possible entities, in the order in which they own events.
var Entities = []string{"card", "device", "shop"}

// Feature is one aggregate. Source is a type of event or a label.
type Feature struct {
	Entity, Aggregate, Source, Field string
	Over                             time.Duration
	// Above selects the payments of more cents.
	Above               int
	Unless, Outcome, As string
	// Ahead is a duration, or "" for the default.
	Ahead   string
	Session time.Duration
	// Since is a type of event, of which SinceAbove selects as Above does.
	Since      string
	SinceAbove int
}

// The features that rules and derived values use.
var (
	CardPayments   = Feature{Entity: "card", Aggregate: "count", Source: "pay"}
	DevicePayments = Feature{Entity: "device", Aggregate: "count", Source: "pay"}
	Spent          = Feature{Entity: "card", Aggregate: "sum", Source: "pay", Field: "cents", Over: 24 * time.Hour,
		Outcome: "approve"}
)

// App is one version of the app's file.
type App struct {
	Features map[string]Feature
	// Renamed and Rekeyed are sets of entities.
	Renamed, Rekeyed map[string]bool
	// Limit is the largest payment. Budget, unless it is 0, bounds a card's Spent.
	Limit, Budget int
	// FeeFactor is in the formula of the derived value fee.
	FeeFactor int
	// ListOnDemand declares the list only while a feature needs it.
	ListOnDemand bool
	// KeepsLines declares the lines of payments even if no feature needs them.
	KeepsLines bool
	// Stops makes decline a stop.
	Stops bool
	// Timers adds the events and the entity of [Carts].
	Timers bool
	// TimerEdit changes their timer.
	TimerEdit TimerEdit
	// Charges adds the event charge, and Aliases makes it claim an alias of its payment.
	Charges, Aliases bool
	// Counts adds the actor counter, with the event and the entity of its receipts. IgnoresPayments leaves those out of
	// its events.
	Counts, IgnoresPayments bool
	// Roles gives a card the roles payer and payee.
	Roles bool
	// Source adds a source of news, with a condition.
	Source bool
	// ShopsExpire gives a shop ShopTTL.
	ShopsExpire bool
	// DeviceOwns makes the device the owner of payments.
	DeviceOwns bool
	// FinalFailures makes the label failed ignore a later success.
	FinalFailures bool
	// FraudUnlessFailed gives the label fraud an unless.
	FraudUnlessFailed bool
	// WrongPath reads a dispute's payment from a member that matches none.
	WrongPath bool

	// deviceFirst says that this version or an earlier one has DeviceOwns, because later versions keep the order.
	deviceFirst bool
}

// NewApp returns the app that every life extends.
func NewApp() App {
	a := App{Features: map[string]Feature{}, Renamed: map[string]bool{}, Rekeyed: map[string]bool{}, Limit: 800,
		FeeFactor: 2}
	a.CountAll("card")
	a.CountAll("device")
	return a
}

// CountAll adds features through which every payment and login reaches an entity.
func (a *App) CountAll(entity string) {
	for _, source := range []string{"pay", "login"} {
		a.Features[entity+source+"s"] = Feature{Entity: entity, Aggregate: "count", Source: source}
	}
}

// Clone returns a copy that can be edited.
func (a *App) Clone() App {
	c := *a
	c.Features = maps.Clone(a.Features)
	c.Renamed = maps.Clone(a.Renamed)
	c.Rekeyed = maps.Clone(a.Rekeyed)
	return c
}

// Name returns what the file calls an entity.
func (a *App) Name(entity string) string {
	if a.Renamed[entity] {
		return "new" + entity
	}
	return "the" + entity
}

// FeaturesOf returns the sorted names of an entity's features.
func (a *App) FeaturesOf(entity string) []string {
	names := slices.Sorted(maps.Keys(a.Features))
	return slices.DeleteFunc(names, func(name string) bool { return a.Features[name].Entity != entity })
}

// uses reports whether a feature takes a label or a derived value.
func (a *App) uses(name string) bool {
	for _, f := range a.Features {
		if f.Source == name || f.Field == name {
			return true
		}
	}
	return false
}

// HasList reports whether the file declares the list of taxes.
func (a *App) HasList() bool { return !a.ListOnDemand || a.uses("taxed") }

// Labels returns the names of the labels. One comes and goes with its features.
func (a *App) Labels() []string {
	labels := []string{"fraud", "failed", "refunded"}
	if a.uses("disputed") {
		labels = append(labels, "disputed")
	}
	return labels
}

// role is one way in which an event names an entity.
type role struct{ name, field string }

func (a *App) roles(entity string) []role {
	if entity == "card" && a.Roles {
		return []role{{"payer", "card"}, {"payee", "recipient"}}
	}
	return []role{{a.Name(entity), entity}}
}

// Column is a feature as a payment sees it, through the key in one field.
type Column struct {
	Definition
	KeyField string
}

// Columns returns the features of a payment, by ROLE.FEATURE.
func (a *App) Columns() map[string]Column {
	columns := map[string]Column{}
	for name, f := range a.Features {
		for _, r := range a.roles(f.Entity) {
			columns[r.name+"."+name] = Column{a.Define(f), r.field}
		}
	}
	return columns
}

// Column returns a feature in its entity's first role.
func (a *App) Column(f Feature) Column { return Column{a.Define(f), f.Entity} }

// Definition is a feature with the other parts of the file that it depends on. A feature keeps its state for as long as
// its definition stays equal.
type Definition struct {
	Feature
	// netOf is the unless of a sum of amounts.
	label, netOf                  label
	feeFactor                     int
	roles, rekeyed, deviceRekeyed bool
}

// Define returns the definition of a feature in this version.
func (a *App) Define(f Feature) Definition {
	d := Definition{Feature: f, roles: a.Roles && f.Entity == "card", rekeyed: a.Rekeyed[f.Entity]}
	if !d.roles {
		d.As = ""
	}
	if f.Entity == "shop" && a.ShopsExpire {
		d.Over = min(d.Over, ShopTTL) // no window may outlast its key
	}
	d.label = a.label(f.Unless)
	if f.ofLabel() {
		d.label, d.netOf = a.label(f.Source), d.label
	}
	switch f.Field {
	case "fee":
		d.feeFactor = a.FeeFactor
	case "hop":
		d.deviceRekeyed = a.Rekeyed["device"]
	}
	return d
}

func (f Feature) ofLabel() bool {
	return f.Source != "pay" && f.Source != "login" && f.Source != "line"
}

// OfDecisions reports whether the feature takes a value that a decision saw.
func (f Feature) OfDecisions() bool {
	return f.Field == "fee" || f.Field == "taxed" || f.Field == "hop"
}
