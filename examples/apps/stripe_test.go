package apps_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// The values of Stripe's API reference, and of its page on decline codes.
var (
	suspectCodes = strings.Fields(`stolen_card lost_card pickup_card fraudulent merchant_blacklist highest_risk_level`)
	otherCodes   = strings.Fields(`approve_with_id authentication_required call_issuer card_not_supported
		card_velocity_exceeded currency_not_supported do_not_honor do_not_try_again duplicate_transaction expired_card
		generic_decline incorrect_cvc incorrect_number incorrect_pin incorrect_zip insufficient_funds invalid_account
		invalid_amount invalid_cvc invalid_expiry_month invalid_expiry_year invalid_number invalid_pin issuer_not_available
		new_account_information_available no_action_taken not_permitted offline_pin_required
		online_or_offline_pin_required pin_try_exceeded processing_error reenter_transaction restricted_card
		revocation_of_all_authorizations revocation_of_authorization rule security_violation service_not_allowed
		stop_payment_order testmode_decline transaction_not_allowed try_again_later withdrawal_count_limit_exceeded`)
	refundReasons  = strings.Fields(`duplicate expired_uncaptured_charge fraudulent requested_by_customer`)
	refundStatuses = strings.Fields(`pending requires_action succeeded failed canceled`)
	refundFailures = strings.Fields(`charge_for_pending_refund_disputed declined expired_or_canceled_card
		insufficient_funds lost_or_stolen_card merchant_request unknown`)
	cancellations = strings.Fields(`abandoned automatic duplicate expired failed_invoice fraudulent requested_by_customer
		void_invoice`)
	disputeReasons = strings.Fields(`bank_cannot_process check_returned credit_not_processed customer_initiated
		debit_not_authorized duplicate fraudulent general incorrect_account_details insufficient_funds noncompliant
		product_not_received product_unacceptable subscription_canceled unrecognized`)
	disputeStatuses = strings.Fields(`warning_needs_response warning_under_review warning_closed needs_response
		under_review won lost prevented`)
	warningTypes = strings.Fields(`card_never_received fraudulent_card_application made_with_counterfeit_card
		made_with_lost_card made_with_stolen_card misc unauthorized_use_of_card`)
)

// news is one webhook. In its texts, ID stands for the payment's.
type news struct {
	kind             string
	object, previous object
}

// story is the news of one payment of 900 cents. want has those of "failed stolen refunded asked fraud genuine"
// that hold.
type story struct {
	name, want string
	news       []news
}

func chargeNews(kind string, members object) news {
	o := object{"id": "ch_ID", "customer": "cus_ID", "amount": 900, "amount_refunded": 0, "currency": "eur",
		"captured": true, "status": "succeeded", "fraud_details": object{}, "metadata": object{"attempt": "ID"}}
	maps.Copy(o, members)
	return news{kind: "charge." + kind, object: o}
}

func refusal(code string) news {
	return chargeNews("failed", object{"captured": false, "status": "failed", "outcome": object{"reason": code}})
}

func refundNews(kind, reason, status string) news {
	return news{kind: "refund." + kind, object: object{"id": "re_ID", "charge": "ch_ID", "amount": 900,
		"reason": reason, "status": status}}
}

func disputeNews(kind, reason, status string) news {
	return news{kind: "charge.dispute." + kind, object: object{"id": "dp_ID", "charge": "ch_ID", "amount": 900,
		"reason": reason, "status": status}}
}

func reinstated(reason, status string, cents int) news {
	n := disputeNews("funds_reinstated", reason, status)
	n.object["balance_transactions"] = []object{{"amount": -900}, {"amount": cents, "exchange_rate": nil}}
	return n
}

func markNews(report, earlier string) news {
	n := chargeNews("updated", object{"fraud_details": object{"user_report": report}})
	n.previous = object{"fraud_details": object{"user_report": nil}}
	if earlier != "" {
		n.previous = object{"fraud_details": object{"user_report": earlier}}
	}
	return n
}

// changing returns the news with the earlier value of the one member that it changes.
func (n news) changing(member string, earlier any) news {
	n.previous = object{member: earlier}
	return n
}

func (n news) ofMetadata() news { return n.changing("metadata", object{"shipped": nil}) }

var (
	paid       = chargeNews("succeeded", nil)
	authorized = chargeNews("succeeded", object{"captured": false})
	refunded   = chargeNews("refunded", object{"amount_refunded": 900})
	pending    = chargeNews("pending", object{"status": "pending"})
)

func chargeStories() []story {
	all := []story{
		{"succeeded", "", []news{paid}},
		{"pending and succeeded", "", []news{pending, paid}},
		{"pending and failed", "failed", []news{pending, refusal("insufficient_funds")}},
		{"placed in review by Radar", "",
			[]news{chargeNews("succeeded", object{"outcome": object{"reason": "elevated_risk_level"}})}},
		{"captured later", "", []news{authorized, chargeNews("captured", nil)}},
		{"expired", "failed", []news{authorized, chargeNews("expired", object{"captured": false})}},
		{"updated", "", []news{paid, chargeNews("updated", object{"fraud_details": nil})}},
		{"marked as fraudulent", "fraud", []news{paid, markNews("fraudulent", "")}},
		{"marked as fraudulent by mistake", "genuine",
			[]news{paid, markNews("fraudulent", ""), markNews("safe", "fraudulent")}},
		{"updated after a dispute, and still marked as safe", "fraud",
			[]news{paid, markNews("safe", ""), disputeNews("closed", "fraudulent", "lost"), markNews("safe", "").ofMetadata()}},
		{"updated after a won dispute, and still marked as fraudulent", "genuine", []news{paid, markNews("fraudulent", ""),
			disputeNews("closed", "fraudulent", "won"), markNews("fraudulent", "").ofMetadata()}},
		{"suspected by Stripe", "failed", []news{refusal("rule"),
			chargeNews("updated", object{"fraud_details": object{"stripe_report": "fraudulent"}})}},
	}
	for _, code := range suspectCodes {
		all = append(all, story{"declined as " + code, "failed stolen", []news{refusal(code)}})
	}
	for _, code := range otherCodes {
		all = append(all, story{"declined as " + code, "failed", []news{refusal(code)}})
	}
	for _, reason := range cancellations {
		canceled := news{kind: "payment_intent.canceled", object: object{"id": "pi_ID", "latest_charge": "ch_ID",
			"status": "canceled", "cancellation_reason": reason, "metadata": object{"attempt": "ID"}}}
		all = append(all, story{"canceled as " + reason, "failed" + fraudIf(reason), []news{authorized, canceled}})
	}
	for _, kind := range warningTypes {
		warning := news{kind: "radar.early_fraud_warning.created", object: object{"charge": "ch_ID", "fraud_type": kind}}
		all = append(all, story{"warning of " + kind, "fraud", []news{paid, warning}})
	}
	return all
}

func fraudIf(reason string) string {
	if reason == "fraudulent" {
		return " fraud"
	}
	return ""
}

func refundStories() []story {
	all := []story{{"refunded after a won dispute, and still marked as fraudulent", "refunded genuine", []news{paid,
		markNews("fraudulent", ""), disputeNews("closed", "fraudulent", "won"),
		chargeNews("refunded", object{"amount_refunded": 900, "fraud_details": object{"user_report": "fraudulent"}})}}}
	for _, reason := range append(refundReasons, "") {
		for _, status := range refundStatuses {
			all = append(all, story{"refund " + reason + " " + status, "refunded" + fraudIf(reason),
				[]news{paid, refundNews("created", reason, status), refunded}})
		}
	}
	for _, cause := range refundFailures {
		failure := refundNews("failed", "fraudulent", "failed")
		failure.object["failure_reason"] = cause
		all = append(all, story{"refund failed as " + cause, "refunded fraud",
			[]news{paid, refundNews("created", "fraudulent", "pending"), refunded, failure}})
	}
	return all
}

func disputeStories() []story {
	opened := disputeNews("created", "fraudulent", "needs_response")
	asked := disputeNews("created", "fraudulent", "warning_needs_response")
	closed := disputeNews("closed", "fraudulent", "warning_closed")
	warned := news{kind: "radar.early_fraud_warning.created", object: object{"charge": "ch_ID"}}
	all := []story{
		{"an inquiry becomes a dispute of fraud", "fraud", []news{paid,
			disputeNews("created", "unrecognized", "warning_needs_response"),
			disputeNews("updated", "fraudulent", "needs_response")}},
		{"an inquiry becomes a dispute that is won", "genuine", []news{paid, asked,
			disputeNews("updated", "fraudulent", "needs_response").changing("status", "warning_needs_response"),
			disputeNews("closed", "fraudulent", "won")}},
		{"an inquiry is closed by a refund of fraud", "fraud", []news{paid, asked,
			refundNews("created", "fraudulent", "succeeded"), closed}},
		{"an inquiry is closed after a warning", "fraud", []news{paid, warned, asked, closed}},
		{"an inquiry gets another reason after a warning", "fraud", []news{paid, warned, asked,
			disputeNews("updated", "duplicate", "warning_needs_response").changing("reason", "fraudulent")}},
		{"an inquiry and its end are repeated", "", []news{paid, asked, asked, closed, closed}},
		{"a dispute is won in part", "fraud", []news{paid, opened, disputeNews("closed", "fraudulent", "lost"),
			reinstated("fraudulent", "lost", 300)}},
		{"the funds return before the status changes", "genuine", []news{paid, opened,
			disputeNews("closed", "fraudulent", "won"), reinstated("fraudulent", "under_review", 900)}},
		{"a lost dispute of fraud becomes unrecognized", "fraud", []news{paid, opened,
			disputeNews("updated", "unrecognized", "lost").changing("reason", "fraudulent")}},
		{"a late win", "genuine", []news{paid, opened,
			disputeNews("closed", "fraudulent", "lost"), disputeNews("updated", "fraudulent", "won")}},
		{"a dispute gets another reason and is won", "genuine", []news{paid, opened,
			disputeNews("updated", "duplicate", "needs_response").changing("reason", "fraudulent"),
			disputeNews("closed", "duplicate", "won")}},
		{"a dispute of fraud becomes unrecognized", "fraud", []news{paid, opened,
			disputeNews("updated", "unrecognized", "needs_response").changing("reason", "fraudulent")}},
		{"a dispute is updated after a mark as safe", "genuine", []news{paid, opened, markNews("safe", "fraudulent"),
			disputeNews("updated", "fraudulent", "needs_response").ofMetadata()}},
		{"a second dispute is won", "fraud", []news{paid, opened, disputeNews("closed", "duplicate", "won")}},
	}
	for _, reason := range disputeReasons {
		for _, status := range disputeStatuses {
			kind := "updated"
			if slices.Contains([]string{"warning_closed", "won", "lost"}, status) {
				kind = "closed"
			}
			all = append(all, story{"dispute " + reason + " " + status, verdictOfDispute(reason, status),
				[]news{paid, disputeNews("created", reason, "warning_needs_response"),
					disputeNews(kind, reason, status).changing("status", "warning_needs_response")}})
		}
	}
	return all
}

func verdictOfDispute(reason, status string) string {
	denied := reason == "fraudulent" || reason == "unrecognized" || reason == "debit_not_authorized"
	switch {
	case status == "warning_closed":
		return ""
	case reason == "fraudulent" && strings.HasPrefix(status, "warning_"):
		return "asked"
	case denied && status == "won":
		return "genuine"
	case denied && status == "lost", reason == "fraudulent":
		return "fraud"
	}
	return ""
}

// tell delivers the news of a payment, a minute apart in event time, and backwards if wanted.
func (s *server) tell(id string, all []news, backwards bool) {
	start := s.now().Add(-time.Hour)
	if s.app.App == "checkout" {
		s.app.Send("payment", fmt.Sprintf(`{"id":%q,"at":%d,"customer":%[1]q,"cents":900,"currency":"jpy",`+
			`"card_country":"US","shipping_country":"JP"}`, id, start.Unix()))
	}
	each := slices.All(all)
	if backwards {
		each = slices.Backward(all)
	}
	for i, n := range each {
		data := object{"object": n.object}
		if n.previous != nil {
			data["previous_attributes"] = n.previous
		}
		body := must(json.Marshal(object{"id": fmt.Sprint("evt_ID_", i), "type": n.kind, "livemode": true,
			"created": start.Unix() + 60*int64(i), "data": data}))
		must(appv1.NewSourceServiceClient(s.conn).SendToSource(s.Context(), &appv1.SendToSourceRequest{App: s.app.App,
			Source: "stripe", Body: []byte(strings.ReplaceAll(string(body), "ID", id))}))
	}
}

// summary describes the labels of a payment in the words of a [story].
func (s *server) summary(id string) string {
	failed := "failed"
	if s.app.App != "checkout" {
		id, failed = "ch_"+id, "unpaid"
	}
	labels := map[string]bool{}
	explained := must(s.app.ExplainDecision(s.Context(), &appv1.ExplainDecisionRequest{App: s.app.App, Id: id}))
	for _, l := range explained.Labels {
		labels[fmt.Sprint(l.Name, "=", l.Value)] = true
	}
	var words []string
	for _, w := range [][2]string{{failed + "=true", "failed"}, {"stolen=true", "stolen"}, {"refund=true", "refunded"},
		{"inquiry=true", "asked"}, {"fraud=true", "fraud"}, {"fraud=false", "genuine"}} {
		if labels[w[0]] {
			words = append(words, w[1])
		}
	}
	return strings.Join(words, " ")
}

func TestEveryStatusAndReasonOfStripe(t *testing.T) {
	stories := slices.Concat(chargeStories(), refundStories(), disputeStories())
	for _, template := range []string{"stripe", "stripe-checkout"} {
		t.Run(template, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := serve(t, template)
				for i, story := range stories {
					s.tell(fmt.Sprint("forwards", i), story.news, false)
					s.tell(fmt.Sprint("backwards", i), story.news, true)
				}
				time.Sleep(5 * time.Second)
				for i, story := range stories {
					for _, order := range []string{"forwards", "backwards"} {
						if got := s.summary(fmt.Sprint(order, i)); got != story.want {
							t.Errorf("%s, %s: got %q, want %q", story.name, order, got, story.want)
						}
					}
				}
			})
		})
	}
}

func TestFailedChargeCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, "stripe")
		failed := chargeNews("failed", object{"created": s.now().Add(-time.Minute).Unix()})
		s.tell("ada", []news{failed, failed}, false)
		time.Sleep(5 * time.Second)
		if got := s.app.Features("customer", "cus_ada", time.Time{})["failures"]; got != int64(1) {
			t.Errorf("got %v failures, want 1", got)
		}
	})
}

func TestCasesOfTheCheckout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, "stripe-checkout")
		withdrawn := disputeNews("funds_withdrawn", "duplicate", "needs_response")
		s.tell("refused", []news{refusal("do_not_honor")}, false)
		s.tell("disputed", []news{paid, chargeNews("refunded", object{"amount_refunded": 200}),
			disputeNews("created", "duplicate", "needs_response"), withdrawn,
			disputeNews("closed", "duplicate", "won"), reinstated("duplicate", "won", 900)}, true)
		s.tell("in-part", []news{paid, withdrawn, disputeNews("closed", "duplicate", "lost"),
			reinstated("duplicate", "lost", 300)}, true)
		time.Sleep(5 * time.Second)
		reviews := reviewv1.NewReviewServiceClient(s.conn)
		got := map[string]string{}
		for _, c := range must(reviews.ListCases(t.Context(), &reviewv1.ListCasesRequest{})).Cases {
			got[c.Id] = fmt.Sprintf("%v %v %s", c.State, c.GetAmount(), c.Currency)
			for _, l := range must(reviews.GetCase(t.Context(), &reviewv1.GetCaseRequest{Name: c.Name})).Timeline {
				got[c.Id] += fmt.Sprintf(", %s=%t %v", l.Name, l.Value, l.GetAmount())
			}
		}
		want := map[string]string{
			"in-part":  "STATE_OPEN 900 JPY, failed=false 0, disputed=true 900, disputed=true -300",
			"refused":  "STATE_FAILED 900 JPY, failed=true 0",
			"disputed": "STATE_OPEN 900 JPY, failed=false 0, refund=true 200, disputed=true 900, disputed=true -900",
		}
		if !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
