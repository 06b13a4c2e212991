// Package feature defines the values that describe a transaction to the fraud model and to policy rules.
package feature

// ID is a position in a [Vector]. Positions are stored in journals and models, so they must not change.
type ID int

// The features, described by [All].
const (
	Spent1d ID = iota
	Attempts1h
	MerchantAmountRatio

	Amount
	AmountRatio
	LargestAmount
	Charges1d
	Charges30d
	ActivityRatio
	Attempts1m
	Attempts10m
	Hour
	NewMerchant
	CurrencyHash
	ForeignCurrency
	Outliers30d
	Outliers7d
	Outliers2d
	OutlierRunDays
	Frauds30d
	Refunds30d

	MerchantRisk
	MerchantFraudDays
	MerchantCleanCharges
	MerchantRunLength
	MerchantRunDays
	MerchantFraudAmountRatio

	FirstAtMerchant
	SinceLastCharge
	AccountAgeHours
	Spent1h
	Spent7d
	Spent30d
	SameAmount1d
	LastAmount

	MerchantCharges
	MerchantAgeHours
	MerchantCharges7d

	Count
)

// Version numbers the features and the starter rules. Version 1, which is stored as 0, has the first CountV1 features.
const (
	Version = 2
	CountV1 = FirstAtMerchant
)

// CountOf returns the number of features in a version.
func CountOf(version uint32) ID {
	if version < Version {
		return CountV1
	}
	return Count
}

// Never is the number of seconds since something that has not happened.
const Never = 1e9

// Type is a feature's type in rules.
type Type string

// The types have their CEL names.
const (
	Int    Type = "int"
	Double Type = "double"
	Bool   Type = "bool"
)

// Info describes a feature to users.
type Info struct {
	Name string
	Type Type
	Doc  string
}

// All describes the features by [ID].
var All = [Count]Info{
	Spent1d:             {"spent_1d_cents", Int, "Sum of the earlier charges in this currency in 24 hours"},
	Attempts1h:          {"attempts_1h", Int, "Transactions tried in an hour, including this one"},
	MerchantAmountRatio: {"merchant_amount_ratio", Double, "Amount divided by the merchant's mean; 0 without history"},

	Amount:          {"amount_cents", Int, "Amount in the currency's minor unit"},
	AmountRatio:     {"amount_ratio", Double, "Amount divided by the account's typical amount; 0 without history"},
	LargestAmount:   {"largest_amount", Bool, "The amount is the account's largest in this currency"},
	Charges1d:       {"charges_1d", Int, "Earlier charges in 24 hours"},
	Charges30d:      {"charges_30d", Int, "Earlier charges in 30 days"},
	ActivityRatio:   {"activity_ratio", Double, "Charges in 24 hours divided by the daily mean of 30 days"},
	Attempts1m:      {"attempts_1m", Int, "Transactions tried in a minute, including this one"},
	Attempts10m:     {"attempts_10m", Int, "Transactions tried in 10 minutes, including this one"},
	Hour:            {"hour", Int, "Hour of the day in UTC"},
	NewMerchant:     {"new_merchant", Bool, "Not for rules: the account has 5 charges, and its last 64 merchants differ"},
	CurrencyHash:    {"currency_hash", Int, "A number by which the model tells currencies apart"},
	ForeignCurrency: {"foreign_currency", Bool, "The currency is not the one that the account uses most"},
	Outliers30d:     {"outliers_30d", Int, "Earlier charges of 2.5 times the typical amount or more in 30 days"},
	Outliers7d:      {"outliers_7d", Int, "Those in 7 days"},
	Outliers2d:      {"outliers_2d", Int, "Those in 2 days"},
	OutlierRunDays:  {"outlier_run_days", Int, "Days since the first of those in 30 days"},
	Frauds30d:       {"frauds_30d", Int, "The account's frauds reported in 30 days"},
	Refunds30d:      {"refunds_30d", Int, "The account's refunds in 30 days"},

	MerchantRisk:         {"merchant_risk", Int, "Frauds per 1000 of the merchant's charges in 37 days"},
	MerchantFraudDays:    {"merchant_fraud_days", Int, "Days since its last fraud, from 1; 0 if none is recent"},
	MerchantCleanCharges: {"merchant_clean_charges", Int, "Later charges that would have been reported by now, to 20"},
	MerchantRunLength:    {"merchant_run_length", Int, "Consecutive frauds that end with the last one"},
	MerchantRunDays:      {"merchant_run_days", Int, "Days since the first of those"},

	MerchantFraudAmountRatio: {"merchant_fraud_amount_ratio", Double, "The amount_ratio of the merchant's last fraud"},

	FirstAtMerchant: {"first_at_merchant", Bool, "The account has not paid this merchant in 120 days"},
	SinceLastCharge: {"seconds_since_last_charge", Int, "Seconds since the account's last charge; 10^9 without one"},
	AccountAgeHours: {"account_age_hours", Int, "Hours since the account's first charge"},
	Spent1h:         {"spent_1h_cents", Int, "Sum of the earlier charges in this currency in an hour"},
	Spent7d:         {"spent_7d_cents", Int, "That in 7 days"},
	Spent30d:        {"spent_30d_cents", Int, "That in 30 days"},
	SameAmount1d:    {"same_amount_1d", Int, "Earlier charges of the same amount in 24 hours"},
	LastAmount:      {"last_charge_cents", Int, "Amount of the account's last charge; 0 if it was in another currency"},

	MerchantCharges:   {"merchant_charges", Int, "The merchant's earlier charges"},
	MerchantCharges7d: {"merchant_charges_7d", Int, "Those in 7 days"},
	MerchantAgeHours:  {"merchant_age_hours", Int, "Hours since the merchant's first charge"},
}

// Vector holds the features of one transaction.
type Vector [Count]float32

// Of returns the vector of a list that may omit trailing zeros.
func Of(list []float32) (v Vector) {
	copy(v[:], list)
	return v
}

// List returns the values without trailing zeros.
func (v *Vector) List() []float32 { return trim(v[:]) }

func trim(list []float32) []float32 {
	for len(list) > 0 && list[len(list)-1] == 0 {
		list = list[:len(list)-1]
	}
	return list
}

// Select returns some of the values, without trailing zeros.
func (v *Vector) Select(ids Layout) []float32 {
	list := make([]float32, len(ids))
	for i, id := range ids {
		list[i] = v[id]
	}
	return trim(list)
}

// Place sets the values that [Vector.Select] returned.
func (v *Vector) Place(ids Layout, list []float32) {
	for i, value := range list[:min(len(list), len(ids))] {
		v[ids[i]] = value
	}
}

// SetIf sets a Boolean feature.
func (v *Vector) SetIf(id ID, condition bool) {
	if condition {
		v[id] = 1
	}
}
