package config

import (
	"errors"
	"strings"

	"github.com/granary-dev/granary/grains"
)

// kinds is a comma-separated list of the names of kinds.
type kinds struct{ to *[]string }

func (v kinds) String() string { return strings.Join(*v.to, ",") }
func (v kinds) Type() string   { return "names" }
func (v kinds) Set(text string) error {
	*v.to = strings.Fields(strings.ReplaceAll(text, ",", " "))
	for _, name := range *v.to {
		if ref, err := grains.ParseRef(name + "/key"); err != nil || ref.Kind != name {
			return errors.New("want names of kinds, such as cart,parcel")
		}
	}
	return nil
}
