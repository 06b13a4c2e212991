// Command walletnode is Granary with one more kind: the wallet in Go that the actors-cpu benchmark compares with a
// script.
package main

import (
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/catalog"
)

// cents is the state, the event and the reply. Each needs only one number.
type cents = wrapperspb.Int64Value

var wallet = grains.Kind[*cents]{
	Name: "wallet", Version: 1, Doc: "a balance that takes deposits", ValidatesFirst: true,
	Handlers: grains.Handlers[*cents]{grains.On(deposit)},
}

func deposit(t *grains.Turn, balance, amount *cents) error {
	if amount.Value <= 0 {
		return grains.Reject("the amount must be a positive integer")
	}
	balance.Value += amount.Value
	t.Reply(balance)
	return nil
}

func main() { granary.Main(append(catalog.Definitions(), wallet.MustDefine())...) }
