package spec

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/monetary"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of sources.
const (
	MaxAppSources = 16
	// MaxRoutes applies to each source, and MaxRouteEvents to each route.
	MaxRoutes      = 256
	MaxRouteEvents = 4
	MaxTypeBytes   = 128
)

// The signature schemes.
const (
	VerifyAdyen         = "adyen"
	VerifyAdyenPlatform = "adyen_platform"
	VerifyShopify       = "shopify"
	VerifyStandard      = "standard"
	VerifyStripe        = "stripe"
	// VerifyHMAC is the scheme of a source that describes its signature itself.
	VerifyHMAC = "hmac"
)

// Adyen signs the member AdyenItem of each element of AdyenItems.
const (
	AdyenItems = "notificationItems"
	AdyenItem  = "NotificationRequestItem"
)

// sourceDefaults has what each scheme says about the form of a delivery. Shopify's id is in a header that it does not
// sign, so a replay could change it.
var sourceDefaults = map[string]*appv1.SourceSpec{
	VerifyAdyen:         {Each: AdyenItems, By: &appv1.Locator{Paths: []string{adyenCode}}},
	VerifyAdyenPlatform: {By: &appv1.Locator{Paths: []string{"type"}}},
	VerifyShopify:       {By: &appv1.Locator{Header: "x-shopify-topic"}},
	VerifyStandard:      {By: &appv1.Locator{Paths: []string{"type"}}, Id: &appv1.Locator{Header: "webhook-id"}},
	VerifyStripe:        {By: &appv1.Locator{Paths: []string{"type"}}, Id: &appv1.Locator{Paths: []string{"id"}}},
}

var headerName = lazyregexp.MustCompile(`^[a-z0-9_-]{1,64}$`)

// Schemes returns the values of verify.
func Schemes() []string { return slices.Sorted(maps.Keys(sourceDefaults)) }

// Steps returns the members and indexes of a checked path.
func Steps(path string) []string {
	steps, _ := splitPath(path) // the parser has checked it
	return steps
}

func (p *parser) appSources(n *yaml.Node) {
	for _, def := range p.pairs(n, "sources", MaxAppSources) {
		p.spec.Sources = append(p.spec.Sources, p.appSource(def))
	}
	p.checkAddedAmounts()
}

func (p *parser) appSource(def pair) *appv1.SourceSpec {
	before := len(p.problems)
	s := &appv1.SourceSpec{Name: p.name(def.key, "a source", plainName, Names(p.spec.Sources))}
	o := p.options(def.value, "a source", "verify", "each", "by", "id", "where", "events")
	if o["verify"] != nil {
		p.verify(s, o["verify"])
	}
	if o["each"] != nil {
		s.Each = p.path(o["each"], nil)
	}
	if o["by"] != nil {
		s.By = p.locator(o["by"], "by")
	}
	if o["id"] != nil {
		s.Id = p.locator(o["id"], "id")
	}
	if o["where"] != nil {
		s.Where = p.sourceFilter(o["where"])
	}
	if len(p.problems) > before {
		return s
	}
	if s.Verify == VerifyAdyen {
		p.checkAdyen(s, o)
	}
	p.routes(s, def.key, o)
	p.warnOfMissingIDs(s, def.key)
	p.checkSharedReferences(s, def.key)
	return s
}

// verify reads the name of a scheme, or the keys of [VerifyHMAC].
func (p *parser) verify(s *appv1.SourceSpec, n *yaml.Node) {
	if n.Kind == yaml.MappingNode {
		s.Verify, s.Hmac = VerifyHMAC, p.hmacScheme(n)
		return
	}
	s.Verify = p.text(n, "verify")
	if sourceDefaults[s.Verify] == nil {
		p.fail(n, "%s (for another sender, describe its HMAC, as in verify: {header: Cko-Signature})",
			spelling.Unknown("scheme", s.Verify, Schemes()))
		return
	}
	proto.Merge(s, sourceDefaults[s.Verify])
}

// locator reads PATH, [PATH, ...] or {header: NAME}.
func (p *parser) locator(n *yaml.Node, what string) *appv1.Locator {
	l := &appv1.Locator{}
	if n.Kind != yaml.MappingNode {
		for _, path := range p.list(n, what, MaxPaths) {
			l.Paths = append(l.Paths, p.path(path, l.Paths))
		}
		return l
	}
	before := len(p.problems)
	l.Header = strings.ToLower(p.text(p.options(n, what, "header")["header"], "a header"))
	switch {
	case len(p.problems) > before:
	case !headerName.MatchString(l.Header):
		p.fail(n, "%s needs a path, or a header such as {header: X-Event-Type}", what)
	case l.Header == "authorization" || l.Header == "cookie":
		p.fail(n, "the header %s holds a secret, which must not be stored; choose another", l.Header)
	}
	return l
}

func (p *parser) checkAdyen(s *appv1.SourceSpec, o map[string]*yaml.Node) {
	if s.Each != AdyenItems {
		p.fail(o["each"], "Adyen signs only the elements of %s; remove each", AdyenItems)
	}
	inItem := func(path string) bool { return strings.HasPrefix(path, AdyenItem+".") }
	if !slices.ContainsFunc(s.By.Paths, inItem) {
		p.fail(o["by"], "an element of %s has its members under %s; write by: %[2]s.eventCode", AdyenItems, AdyenItem)
	}
}

// routes reads {TYPE: EVENTS, ...}, or just EVENTS for all items.
func (p *parser) routes(s *appv1.SourceSpec, source *yaml.Node, o map[string]*yaml.Node) {
	switch n := o["events"]; {
	case n == nil || n.Kind == yaml.MappingNode && len(n.Content) == 0:
		p.fail(source, "the source has no events; map the sender's types to them, as in events: {order.paid: %s}",
			p.spec.Events[0].Name)
	case n.Kind != yaml.MappingNode && o["by"] != nil:
		p.fail(n, "with by, events must map each type to an event, as in {order.paid: %s}", p.spec.Events[0].Name)
	case n.Kind != yaml.MappingNode:
		s.By = nil
		s.Routes = []*appv1.SourceRoute{{Events: p.routedEvents(n)}}
	case s.By == nil:
		p.fail(source, "the source does not say where an item has its type; add by: PATH, or by: {header: NAME}")
	default:
		for _, route := range p.pairs(n, "events", MaxRoutes) {
			name := p.text(route.key, "a type")
			if name == "" || len(name) > MaxTypeBytes || strings.Contains(name, "*") {
				p.fail(route.key, "%q cannot be a type: use 1 to %d bytes without wildcards", excerpt.Of(name), MaxTypeBytes)
			}
			s.Routes = append(s.Routes, &appv1.SourceRoute{Name: name, Events: p.routedEvents(route.value)})
		}
	}
}

func (p *parser) routedEvents(n *yaml.Node) (names []string) {
	for _, item := range p.list(n, "the events of a type", MaxRouteEvents) {
		name := p.text(item, "an event")
		event := lookup(&p.reader, item, "event", name, p.spec.Events)
		if event.GetShownBy() != "" {
			p.fail(item, "%s cannot be sent; ranking %s makes it", name, event.ShownBy)
		} else if event.GetParent() != "" {
			p.fail(item, "%s", WhyNotSent(event))
		} else if slices.Contains(names, name) {
			p.fail(item, "%s is listed twice; remove one", name)
		}
		names = append(names, name)
	}
	return names
}

// providers has the schemes of payment providers, with the start of the paths to their amounts.
var providers = map[string]struct {
	name   monetary.Provider
	prefix string
}{
	VerifyAdyen:         {monetary.Adyen, AdyenItem + "."},
	VerifyAdyenPlatform: {monetary.Adyen, "data."},
	VerifyStripe:        {monetary.Stripe, "data.object."},
}

// ProviderOf returns the provider whose minor units a field has, or "". All paths of such a field lead to amounts of
// that provider, and its name says that it is in minor units.
func ProviderOf(s *appv1.Spec, event, field string) monetary.Provider {
	root := Root(s, event)
	paths := Find(root.GetFields(), field).GetFrom()
	if len(paths) == 0 || !monetary.InMinorUnits(field) {
		return ""
	}
	for _, source := range s.Sources {
		provider, known := providers[source.Verify]
		isForeign := func(path string) bool { // metadata has the merchant's own values
			return !strings.HasPrefix(path, provider.prefix) || strings.Contains(path, "metadata")
		}
		if known && len(typesRoutedTo(source, root.Name)) > 0 && !slices.ContainsFunc(paths, isForeign) {
			return provider.name
		}
	}
	return ""
}

// DescribeSource returns the keys of a source, with its defaults. Those without a value end in ": ".
func DescribeSource(s *appv1.SourceSpec) []string {
	var routes []string
	for _, r := range s.Routes {
		routes = append(routes, strings.TrimPrefix(r.Name+" to "+strings.Join(r.Events, " and "), " to "))
	}
	return []string{"verify: " + DescribeVerify(s), "each: " + s.Each, "by: " + DescribeLocator(s.By),
		"id: " + DescribeLocator(s.Id), "events: " + strings.Join(routes, "; "),
		"where: " + strings.ReplaceAll(s.Where, "\n", " ")}
}

// DescribeLocator returns "" for nil.
func DescribeLocator(l *appv1.Locator) string {
	if l.GetHeader() != "" {
		return "the header " + l.Header
	}
	return strings.Join(l.GetPaths(), " or ")
}
