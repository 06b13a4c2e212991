package schema

import "github.com/granary-dev/granary/grains/app/spec"

func ranking() node {
	return object(keys{
		"each": reference().doc("The entity or role to rank."),
		"from": oneOrMore(source()).
			doc("The sources of candidates, such as request, visitor.seen, {item.also: visitor.seen} or {current: item.views}."),
		"exclude": oneOrMore(anyOf(reference(), featureWithKeys().nonEmpty())).
			doc("Fields or features with keys to leave out, such as a cart or {visitor.banned: user.cookies}."),
		"product": reference().doc("The feature with an item's product. Blocks and exclude then cover all its sizes."),
		"where":   text().doc("A CEL condition that an item must meet."),
		"at_most": mapOf(integer(1, spec.MaxCandidates)).doc("How many items may share a value, as in {item.parent: 1}."),
		"score": anyOf(text(), named(text(), spec.MaxVariants).nonEmpty()).
			doc("A CEL expression that orders the items, or named variants to compare. The default is source.score."),
		"split":   reference().doc("The entity or field that chooses the variant."),
		"shares":  named(number(0, 1), spec.MaxVariants).doc("Some variants' shares. The others divide the rest."),
		"pin":     reference().doc("A list whose keys take the positions in its column position, as in lists.promoted."),
		"explore": number(0, 1).doc("The share of positions for items with few impressions."),
		"stale":   duration().doc("How old a node's copy of an item may be. The default is the entity's stale, or 5s."),
		"candidates": integer(1, spec.MaxCandidates).
			doc("How many of the best candidates are filtered and scored. The default is 100."),
		"revenue": object(keys{
			"orders":  reference().doc("The amount of an order, as in order.cents."),
			"refunds": reference().doc("The amount of a refund, as in refund.cents."),
			"by":      reference().doc("The refund's field with the id of its order, as in refund.order."),
		}, "orders").doc("Compares the variants by the orders and refunds of each key of the split."),
	}, "each", "from")
}

func source() node {
	current := object(keys{
		"current": reference().doc("Takes the current items, ordered by this feature, such as item.views."),
		"match":   featureWithKeys().doc("Limits the items to the request's category, as in {item.category: category}."),
		"order":   enum("ascending", "descending").doc("The direction of the order. The default is descending."),
	}, "current")
	return anyOf(reference().with("examples", []string{spec.RequestSource}), current, featureWithKeys().nonEmpty())
}

// featureWithKeys is {ENTITY.FEATURE: KEYS}.
func featureWithKeys() node {
	return mapOf(reference()).with("maxProperties", 1).with("propertyNames", node{"pattern": `^\w+\.\w+$`})
}
