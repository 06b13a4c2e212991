package schema

import "github.com/granary-dev/granary/grains/app/spec"

func label() node {
	return object(keys{
		"of":        reference().doc("The labelled event."),
		"by":        oneOrMore(reference()).doc("EVENT.FIELD with the labelled event's id, such as chargeback.payment."),
		"item":      oneOrMore(reference()).doc("EVENT.FIELD with an item's key, to label one item of a ranked list."),
		"amount":    oneOrMore(reference()).doc("EVENT.FIELD with money, such as a refund or the revenue of a list."),
		"running":   flag().doc("Each amount is the total so far, and the latest wins. By default, amounts add up."),
		"where":     text().doc("A CEL condition on the event named under by. Other events say nothing about the label."),
		"value":     text().doc("A CEL condition on the event named under by. The default is true."),
		"otherwise": enum(false, spec.OtherwiseUnknown).doc("What an old unlabelled event is. For a learnt label, false."),
		"unless":    reference().doc("Another label, such as failed. While it is true, the event does not mature."),
		"after":     duration().doc("The age at which an unlabelled event counts as false. The default is 14d."),
	}, "of").with("dependencies", needs{"value": {"by"}, "where": {"by"}})
}

func model() node {
	return object(keys{
		"learn":  reference().doc("The label that the model learns to predict."),
		"file":   reference().doc("The path of a model to import, relative to the app file."),
		"inputs": oneOrMore(reference()).doc("The fields, features and derived values that the model takes, in order."),
		"shadow": flag().doc("Scores events without effect. Only shadow rules may use the model."),
		"pin":    integer(1, 999_999).doc("The number of the training to serve. granary app models lists them."),
	}).exactlyOneOf("learn", "file").with("dependencies", needs{"pin": {"learn"}})
}

func ruleName() node { return text().with("pattern", `^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$`) }

func outcome() node {
	return ruleName().with("examples", []string{spec.Approve, spec.Review, spec.DefaultBlocked})
}

func decision() node {
	return object(keys{
		"entity":    reference().doc("The entity or role that stores the events and decides on them, one at a time."),
		"rules":     listOf(rule()).with("maxItems", spec.MaxRules).doc("The first matching rule with an outcome decides."),
		"otherwise": outcome().doc("The outcome if no rule decides. The default is approve."),
		"blocked":   outcome().doc("The outcome for a key on the block list. The default is decline."),
		"allowed":   outcome().doc("The outcome for a key on the allow list. The default is that of otherwise."),
		"outcomes":  oneOrMore(outcome()).doc("All valid outcomes, so that a misspelt one is an error."),
		"stops": zeroOrMore(outcome()).
			doc("The outcomes after which no label can be expected. The default is decline and that of blocked."),
		"holdout": number(0, spec.MaxHoldout).
			doc("The share of the models' stops to let through, so that their labels keep arriving."),
		"amount": reference().doc("The field or derived value that is money. The default is named like amount or cents."),
		"costs":  costs().doc("Lets a backtest say what an edit gains or loses. Fees are in the unit of amount."),
		"show":   oneOrMore(reference()).doc("The fields, features or derived values that the review queue shows."),
	})
}

func costs() node {
	return object(keys{
		"fee": number(0, spec.MaxFee).doc("What a missed fraud costs in addition to its amount."),
		"margin": anyOf(number(0, 1), reference().with("pattern", `^[0-9.]+%$`)).
			doc("The share of its amount that refusing a genuine event costs, such as 0.3 or 30%."),
		"review": number(0, spec.MaxFee).doc("What one review costs."),
	}, "margin")
}

func rule() node {
	return object(keys{
		"name":   ruleName().doc("The name that decisions and statistics report."),
		"when":   text().doc("A CEL condition on fields, features, derived values, scores, lists and points."),
		"then":   outcome().doc("The outcome if the condition holds."),
		"points": integer(-spec.MaxPoints, spec.MaxPoints).doc("Instead of then: adds to the total named points."),
		"shadow": flag().doc("Reports what the rule would do, without changing the decision."),
	}, "name", "when").exactlyOneOf("then", "points")
}
