package script

import (
	"errors"
	"fmt"

	"go.starlark.net/starlark"

	"github.com/granary-dev/granary/grains/app/document"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// dictView is an object of the state, with the methods of a dict.
type dictView struct{ view }

var dictMethods = map[string]viewMethod[*dictView]{
	"clear": (*dictView).clear, "get": (*dictView).get, "pop": (*dictView).pop, "popitem": (*dictView).popitem,
	"setdefault": (*dictView).setdefault, "update": (*dictView).update,
	"keys":   listing("keys", (*dictView).key),
	"values": listing("values", (*dictView).child),
	"items":  listing("items", func(d *dictView, i int) starlark.Value { return d.item(i) }),
}

func (d *dictView) Attr(name string) (starlark.Value, error) {
	return dictMethods[name].bind(name, d), nil
}
func (d *dictView) AttrNames() []string        { return new(starlark.Dict).AttrNames() }
func (d *dictView) Iterate() starlark.Iterator { return d.iterate(d.key) }

func (d *dictView) key(i int) starlark.Value  { return starlark.String(d.node.Children[i].Name) }
func (d *dictView) item(i int) starlark.Tuple { return starlark.Tuple{d.key(i), d.child(i)} }

func (d *dictView) Items() []starlark.Tuple {
	items := make([]starlark.Tuple, d.Len())
	for i := range items {
		items[i] = d.item(i)
	}
	return items
}

func (d *dictView) find(key starlark.Value) (name string, index int, found bool, err error) {
	name, err = d.draft.memberName(key)
	index, found = document.Find(d.node, name)
	return name, index, found && err == nil, err
}

func (d *dictView) Has(key starlark.Value) (bool, error) {
	_, _, found, err := d.find(key)
	return found, err
}

func (d *dictView) Get(key starlark.Value) (starlark.Value, bool, error) {
	_, i, found, err := d.find(key)
	if !found {
		return nil, false, err
	}
	return d.child(i), true, nil
}

func (d *dictView) SetKey(key, value starlark.Value) error {
	name, i, found, err := d.find(key)
	switch {
	case err != nil:
		return err
	case found:
		return d.write(pb.Operation_OPERATION_UNSPECIFIED, i, name, value)
	}
	return d.write(pb.Operation_OPERATION_INSERT, i, name, value)
}

func listing(name string, element func(*dictView, int) starlark.Value) viewMethod[*dictView] {
	return func(d *dictView, args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
		elements := make([]starlark.Value, d.Len())
		for i := range elements {
			elements[i] = element(d, i)
		}
		return starlark.NewList(elements), starlark.UnpackPositionalArgs(name, args, kwargs, 0)
	}
}

func (d *dictView) get(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var key, otherwise starlark.Value = nil, starlark.None
	err := starlark.UnpackPositionalArgs("get", args, kwargs, 1, &key, &otherwise)
	if err != nil {
		return nil, err
	}
	value, found, err := d.Get(key)
	if !found {
		return otherwise, err
	}
	return value, nil
}

func (d *dictView) setdefault(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var key, value starlark.Value = nil, starlark.None
	err := starlark.UnpackPositionalArgs("setdefault", args, kwargs, 1, &key, &value)
	if err != nil {
		return nil, err
	}
	name, i, found, err := d.find(key)
	if err == nil && !found {
		err = d.write(pb.Operation_OPERATION_INSERT, i, name, value)
	}
	if err != nil {
		return nil, err
	}
	return d.child(i), nil
}

func (d *dictView) pop(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var key, otherwise starlark.Value
	err := starlark.UnpackPositionalArgs("pop", args, kwargs, 1, &key, &otherwise)
	if err != nil {
		return nil, err
	}
	_, i, found, err := d.find(key)
	switch {
	case found:
		return d.take(i)
	case err == nil && otherwise == nil:
		return nil, fmt.Errorf("pop: missing key %v", key)
	}
	return otherwise, err
}

func (d *dictView) popitem(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	err := starlark.UnpackPositionalArgs("popitem", args, kwargs, 0)
	if err != nil {
		return nil, err
	}
	if d.Len() == 0 {
		return nil, errors.New("popitem: empty dict")
	}
	return d.item(0), d.change(pb.Operation_OPERATION_REMOVE, 0, nil)
}

func (d *dictView) update(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	given, err := starlark.Universe["dict"].(*starlark.Builtin).CallInternal(nil, args, kwargs)
	if err != nil {
		return nil, err
	}
	for key, value := range given.(*starlark.Dict).Entries() {
		err := d.SetKey(key, value)
		if err != nil {
			return nil, err
		}
	}
	return starlark.None, nil
}
