package schema

import (
	"maps"
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
)

func file() node {
	return object(keys{
		"app": reference().with("pattern", `^[a-z][a-z0-9_-]{0,63}$`).
			doc("The app's name: up to 64 of a-z, 0-9, '-' and '_', starting with a letter."),
		"edition":  integer(2, 2).doc("It has no effect, and may be left out."),
		"events":   named(anyEvent(), spec.MaxEvents).nonEmpty().doc("The types of events that the app receives."),
		"entities": named(entity(), spec.MaxEntities).nonEmpty().doc("The things that have features, such as cards."),
		"lists":    named(list(), spec.MaxLists).doc("Lists and lookup tables, which expressions read as lists.NAME."),
		"labels":   named(label(), spec.MaxLabels).doc("Facts that arrive after an event, such as fraud or a click."),
		"derive": named(text(), spec.MaxDerived).
			doc("Named CEL expressions on an event's fields, its entities' features and earlier derived values."),
		"models": named(model(), spec.MaxModels).doc("Learnt or imported models. A model's name stands for its score."),
		"decide": named(decision().orNull(), spec.MaxEvents).doc("The rules for each type of event that gets a decision."),
		"rank":   named(ranking(), spec.MaxRanks).doc("The ranking for each type of event that asks for a list of items."),
		"sources": named(appSource(), spec.MaxAppSources).
			doc("The senders of webhooks, each served at POST /apps/APP/sources/NAME."),
		"actors":    named(actor(), spec.MaxActors).doc("The types of actors, whose methods are functions in Starlark."),
		"endpoints": named(endpoint(), spec.MaxEndpoints).doc("The services that actors call with ctx.http."),
		"tests": mapOf(listOf(step()).with("minItems", 1)).
			doc("Named tests for granary app test. Each is a list of steps, and starts with an empty app."),
	}, "app").with("anyOf", []node{{"required": []string{"events", "entities"}}, {"required": []string{"actors"}}})
}

func actor() node {
	return object(keys{
		"file": text().doc("The script, relative to this file."),
		"state": named(node{}, spec.MaxStateMembers).
			doc("The members of ctx.state with their defaults. Each is a column of the actor's SQL table."),
		"ttl": duration().doc("Deletes an actor that has had no call for this long, and has no timer."),
		"events": named(text(), spec.MaxEvents).
			doc("The events that call on_EVENT(ctx, event, decision), each with its field that is the actor's key."),
	}, "file")
}

func endpoint() node {
	return object(keys{
		"url":     text().doc("Where requests are posted. It must be on the nodes' allow list for webhooks."),
		"timeout": duration().doc("How long a request is retried. The default is 10m."),
	}, "url")
}

func anyEvent() node { return anyOf(event(), timer(), line()) }

func line() node {
	computed := object(keys{
		"type":     scalarType().doc("The type of the value."),
		"value":    text().doc("A CEL expression that computes the field from the line's other fields."),
		"required": flag().doc("Refuses an event that has a line without this value."),
		"signed":   signed(),
	}, "type", "value")
	return object(keys{
		"each":   text().doc("Makes one event of this type for each element of a list, such as order.items."),
		"fields": fields(computed, spec.MaxFields).doc("Further fields of the line, each computed by its value."),
		"owner":  reference().doc("It must be the owner of the event with the list."),
	}, "each")
}

func eventFilter() node {
	return anyOf(reference(), object(keys{
		"event": reference().doc("The type of event."),
		"where": text().doc("A CEL condition on its fields. Only matching events count."),
	}, "event"))
}

func timer() node {
	return object(keys{
		"after":  reference().doc("Makes this event a timer, which each event of that type restarts."),
		"wait":   duration().doc("The event time after which the timer fires."),
		"per":    reference().doc("The entity or role whose keys each have a timer."),
		"unless": oneOrMore(eventFilter()).doc("The events that cancel the timer."),
		"where":  text().doc("A CEL condition that selects the events which restart the timer."),
		"owner":  reference().doc("It must be the owner of the event that starts the timer."),
	}, "after", "wait", "per")
}

func event() node {
	return object(keys{
		"fields": fields(field(), spec.MaxFields).doc("The names and types of the event's fields."),
		"id":     reference().doc("The string or int field that identifies an event, so that a retry counts once."),
		"time":   reference().doc("The field with the event time. The default is the time of arrival."),
		"owner":  reference().doc("The entity or role that stores the events."),
		"store": enum("all", "declared").
			doc("With all, the JSON members that no field reads are stored too. The default is declared."),
		"replaces": flag().doc("Each event is a key's whole current record, so an absent field clears its last value."),
		"alias":    oneOrMore(alias()).doc("Gives another event a further id, such as a provider's id of a payment."),
	}, "fields")
}

func alias() node {
	return object(keys{
		"of":    reference().doc("The type of event that gets the alias."),
		"id":    reference().doc("The field with that event's own id."),
		"as":    oneOrMore(reference()).doc("The field with the alias."),
		"where": text().doc("A CEL condition that selects the events which claim the alias."),
	}, "of", "id", "as")
}

func fields(value node, limit int) node {
	return named(value, limit).nonEmpty().with("propertyNames", node{"pattern": `^[A-Za-z_][A-Za-z0-9_]{0,63}$`})
}

func scalarType() node { return enum("string", "int", "double", "bool", "time") }

func fieldType() node {
	member := anyOf(scalarType(), object(fieldKeys(scalarType()), "type"))
	element := anyOf(scalarType(), fields(member, spec.MaxMembers))
	return anyOf(scalarType(), listOf(element).with("minItems", 1).with("maxItems", 1))
}

func fieldKeys(types node) keys {
	return keys{
		"type":     types.doc("The type of the value. A field may also be a list, such as [string] or [{sku: string}]."),
		"from":     oneOrMore(text()).doc("A path into the JSON, such as items.0.sku, or several to try in order."),
		"required": flag().doc("Refuses an event without this value. The default is true if a stopping rule reads it."),
		"signed":   signed(),
	}
}

func signed() node {
	return flag().doc("Accepts a negative value although a stopping rule reads its sum.")
}

func field() node {
	long := fieldKeys(fieldType())
	long["value"] = text().doc("A CEL expression that computes the field from other fields.")
	return anyOf(fieldType(), object(long, "type"))
}

func list() node {
	return object(keys{
		"type":        enum("string", "cidr").doc("The type of the keys. Use cidr for ranges of IP addresses."),
		"ignore_case": flag().doc("Matches strings in upper or lower case."),
		"columns":     named(scalarType(), spec.MaxListColumns).doc("The names and types of a lookup table's columns."),
	}, "type")
}

func entity() node {
	return object(keys{
		"key": oneOrMore(reference()).doc("The fields that identify the entity. An event without them skips it."),
		"roles": named(oneOrMore(reference()), spec.MaxRoles).
			doc("Instead of key: the key fields of each role, as in {payer: sender, payee: receiver}."),
		"ttl":      duration().doc("Deletes a key that gets no event for this long."),
		"stale":    duration().doc("How old the features may be when they are read, up to 1m. Use it for hot keys."),
		"features": named(feature(), spec.MaxFeatures).nonEmpty().doc("Aggregates, such as {count: payment, over: 1d}."),
	}, "features").exactlyOneOf("key", "roles")
}

var aggregates = map[string]string{
	"count":        "The number of events. Takes EVENT, EVENT.FIELD for those with the field, or LABEL for true ones.",
	"distinct":     "The number of different values of EVENT.FIELD.",
	"sum":          "The sum of EVENT.FIELD. A bool counts as 0 or 1.",
	"avg":          "The mean of EVENT.FIELD. A bool counts as 0 or 1.",
	"min":          "The smallest number or earliest time in EVENT.FIELD.",
	"max":          "The largest number or latest time in EVENT.FIELD.",
	"stddev":       "The sample standard deviation of EVENT.FIELD.",
	"quantile":     "The quantile q of EVENT.FIELD.",
	"top":          "The most frequent value of EVENT.FIELD, or with n a list.",
	"first":        "The earliest value of EVENT.FIELD.",
	"last":         "The latest value of EVENT.FIELD, or with n a list, newest first.",
	"together":     "The keys in EVENT.FIELD that were chosen shortly before or after this one, best first.",
	"since_first":  "The seconds since the first event. Takes EVENT, EVENT.FIELD or LABEL.",
	"since_last":   "The seconds since the latest event. Takes EVENT, EVENT.FIELD or LABEL.",
	"rate":         "The share of the events for which LABEL is true so far.",
	"streak":       "The number of consecutive events for which LABEL is true, up to the latest such event.",
	"since_streak": "The seconds since the first event of the streak of LABEL.",
	"clean":        "Events since the last true LABEL that are old enough to have been reported, and were not.",
}

func feature() node {
	known := keys{
		"over": oneOrMore(duration()).
			doc("The window. A list makes one feature for each, named like tries_10m. The default is all time."),
		"since":   eventFilter().doc("Starts the window after the key's last event of this type."),
		"session": duration().doc("Starts the window after the last gap of this length between the counted events."),
		"ahead":   duration().doc("Overrides how far a live decision counts the events after its own time."),
		"where":   text().doc("A CEL condition on the event's fields. Only matching events count."),
		"q":       number(0, 1).doc("The rank of a quantile, such as 0.95."),
		"n":       integer(1, spec.MaxLast).doc("The length of the list that top, last or together returns."),
		"as":      reference().doc("Counts only the events that name the entity in this role."),
		"outcome": oneOrMore(outcome()).doc("Counts only the events whose decision had one of these outcomes."),
		"rule":    text().doc("Counts only the events that matched this rule."),
		"unless":  reference().doc("Leaves out the events for which this label is true. For count, sum and avg."),
		"by":      reference().doc("The entity or role whose events together pairs, such as the visitor."),
		"damped":  flag().doc("Limits the weight that one busy visitor, such as a crawler, has in together."),
	}
	for name, description := range aggregates {
		known[name] = reference().doc(description)
	}
	return object(known).exactlyOneOf(slices.Sorted(maps.Keys(aggregates))...).with("dependencies", needs{
		"quantile": {"q"}, "q": {"quantile"}, "together": {"by"}, "by": {"together"}, "damped": {"together"},
	})
}
