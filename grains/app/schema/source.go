package schema

import "github.com/granary-dev/granary/grains/app/spec"

func appSource() node {
	var schemes []any
	for _, name := range spec.Schemes() {
		schemes = append(schemes, name)
	}
	routes := mapOf(oneOrMore(reference())).nonEmpty().with("maxProperties", spec.MaxRoutes)
	return object(keys{
		"verify": anyOf(enum(schemes...), hmacScheme()).
			doc("The sender's signature scheme. Without it, the sender needs an API key."),
		"each":  text().doc("The path of the array of items in a batch."),
		"by":    locator().doc("Where an item has its type. A signature scheme has a default."),
		"id":    locator().doc("Where an item has the id that deduplicates events without one of their own."),
		"where": text().doc("A condition on the JSON as body, and on an element of each as item. Other items are ignored."),
		"events": anyOf(routes, oneOrMore(reference())).
			doc("The events for each of the sender's types, or for all items. Other types are acknowledged and counted."),
	}, "events")
}

func locator() node {
	return anyOf(oneOrMore(text()), object(keys{"header": text().doc("The name of an HTTP header.")}, "header"))
}

func hmacScheme() node {
	return object(keys{
		"header":   text().doc("The header with the HMAC-SHA256 signature."),
		"prefix":   text().doc("What precedes each signature in the header, such as v1=."),
		"encoding": enum(spec.EncodingHex, spec.EncodingBase64).doc("The encoding of the signature. The default is hex."),
		"timestamp": object(keys{
			"header": text().doc("The header with the time. The default is that of the signature."),
			"prefix": text().doc("What precedes the time in the header, such as t=."),
		}).doc("Where the time of signing is, in Unix seconds. It must be within 5 minutes of the node's clock."),
		"signs": text().doc("The signed text, with {body}, {timestamp} and {header:NAME}. The default is the body."),
		"secret_encoding": enum(spec.EncodingText, spec.EncodingHex, spec.EncodingBase64).
			doc("How the secret encodes the key. The default is text."),
	}, "header")
}
