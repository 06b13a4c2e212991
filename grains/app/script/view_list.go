package script

import (
	"errors"
	"fmt"
	"slices"

	"go.starlark.net/starlark"

	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// listView is an array of the state, with the methods of a list.
type listView struct{ view }

var listMethods = map[string]viewMethod[*listView]{
	"append": (*listView).append, "clear": (*listView).clear, "extend": (*listView).extend,
	"insert": (*listView).insert, "pop": (*listView).pop, "index": searched, "remove": searched,
}

// searched stands for the methods that [run.search] serves for all lists.
func searched(*listView, starlark.Tuple, []starlark.Tuple) (starlark.Value, error) {
	return nil, errors.ErrUnsupported
}

func (l *listView) Attr(name string) (starlark.Value, error) {
	return listMethods[name].bind(name, l), nil
}
func (l *listView) AttrNames() []string        { return new(starlark.List).AttrNames() }
func (l *listView) Iterate() starlark.Iterator { return l.iterate(l.child) }
func (l *listView) Index(i int) starlark.Value { return l.child(i) }

func (l *listView) SetIndex(i int, value starlark.Value) error {
	return l.write(pb.Operation_OPERATION_UNSPECIFIED, i, "", value)
}

func (l *listView) Slice(start, end, step int) starlark.Value {
	var elements []starlark.Value
	for i := start; step > 0 && i < end || step < 0 && i > end; i += step {
		elements = append(elements, l.child(i))
	}
	return starlark.NewList(elements)
}

func (l *listView) append(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var value starlark.Value
	err := starlark.UnpackPositionalArgs("append", args, kwargs, 1, &value)
	if err != nil {
		return nil, err
	}
	return starlark.None, l.write(pb.Operation_OPERATION_INSERT, l.Len(), "", value)
}

func (l *listView) extend(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var values starlark.Iterable
	err := starlark.UnpackPositionalArgs("extend", args, kwargs, 1, &values)
	if err != nil {
		return nil, err
	}
	for _, value := range slices.Collect(starlark.Elements(values)) { // they may be this list's
		err := l.write(pb.Operation_OPERATION_INSERT, l.Len(), "", value)
		if err != nil {
			return nil, err
		}
	}
	return starlark.None, nil
}

func (l *listView) insert(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var index int
	var value starlark.Value
	err := starlark.UnpackPositionalArgs("insert", args, kwargs, 2, &index, &value)
	if err != nil {
		return nil, err
	}
	if index < 0 {
		index += l.Len()
	}
	return starlark.None, l.write(pb.Operation_OPERATION_INSERT, min(max(index, 0), l.Len()), "", value)
}

func (l *listView) pop(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	index := -1
	err := starlark.UnpackPositionalArgs("pop", args, kwargs, 0, &index)
	if err != nil {
		return nil, err
	}
	if index < -l.Len() || index >= l.Len() {
		return nil, fmt.Errorf("pop: index %d is out of range for a list of %d elements", index, l.Len())
	}
	if index < 0 {
		index += l.Len()
	}
	return l.take(index)
}
