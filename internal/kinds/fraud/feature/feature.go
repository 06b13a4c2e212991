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

	Count
)

// The model's inputs are the account's, from FirstInput, and then the merchant's. Only rules see the features before.
const (
	FirstInput    = Amount
	FirstMerchant = MerchantRisk
)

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
	NewMerchant:     {"new_merchant", Bool, "The merchant is not among the account's last 64"},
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
}

// Vector holds the features of one transaction.
type Vector [Count]float32

// Of returns the vector of a list that may omit trailing zeros.
func Of(list []float32) (v Vector) {
	copy(v[:], list)
	return v
}

// List returns the values without trailing zeros.
func (v *Vector) List() []float32 {
	n := len(v)
	for n > 0 && v[n-1] == 0 {
		n--
	}
	return v[:n]
}

// SetIf sets a Boolean feature.
func (v *Vector) SetIf(id ID, condition bool) {
	if condition {
		v[id] = 1
	}
}
