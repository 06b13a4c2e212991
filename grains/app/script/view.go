package script

import (
	"fmt"
	"strings"

	"go.starlark.net/starlark"

	"github.com/granary-dev/granary/grains/app/document"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// Starlark takes values whose types have equal names for equal types. Scripts and their errors get the usual names.
const dictViewType, listViewType = "state.dict", "state.list"

var viewNames = strings.NewReplacer(dictViewType, "dict", listViewType, "list")

func typeName(v starlark.Value) string {
	switch v.(type) {
	case *dictView:
		return "dict"
	case *listView:
		return "list"
	}
	return v.Type()
}

// stateView is a dictView or a listView.
type stateView interface {
	starlark.Value
	base() *view
}

func (v *view) base() *view          { return v }
func (v *view) Freeze()              {}
func (v *view) Len() int             { return len(v.node.Children) }
func (v *view) Truth() starlark.Bool { return v.Len() > 0 }

// String is only for error messages, because str and print get copies.
func (v *view) String() string { return v.node.Json[:1] + "..." + v.node.Json[1:] }

func (v *view) Hash() (uint32, error) { return 0, fmt.Errorf("unhashable type: %s", v.Type()) }

func (v *view) Type() string {
	if v.node.Json == document.Object {
		return dictViewType
	}
	return listViewType
}

// child returns a scalar, or a view. A failure of its charge shows at the next one.
func (v *view) child(i int) starlark.Value {
	n := v.node.Children[i]
	switch n.Json {
	case document.Object:
		return &dictView{view{v.draft, n, v, i, v.depth + 1}}
	case document.Array:
		return &listView{view{v.draft, n, v, i, v.depth + 1}}
	}
	_ = v.draft.charge(len(n.Json) / stepBytes)
	return valueOf(n)
}

// holds reports whether a value is the child at an index, as it is at the end of an augmented assignment.
func (v *view) holds(i int, value starlark.Value) bool {
	other, ok := value.(stateView)
	return ok && other.base().node == v.node.Children[i]
}

// write stores a copy of a value.
func (v *view) write(op pb.Operation, index int, name string, value starlark.Value) error {
	if op == pb.Operation_OPERATION_UNSPECIFIED && v.holds(index, value) {
		return nil
	}
	n, err := v.draft.nodeOf(value, v.depth)
	if err != nil {
		return err
	}
	n.Name = name
	return v.change(op, index, n)
}

// take removes a child and returns it.
func (v *view) take(index int) (starlark.Value, error) {
	return v.child(index), v.change(pb.Operation_OPERATION_REMOVE, index, nil)
}

func (v *view) clear(args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	err := starlark.UnpackPositionalArgs("clear", args, kwargs, 0)
	if err != nil || v.Len() == 0 {
		return starlark.None, err
	}
	return starlark.None, v.change(pb.Operation_OPERATION_CLEAR, 0, nil)
}

func (v *view) iterate(element func(int) starlark.Value) starlark.Iterator {
	if v.draft.iterating == nil {
		v.draft.iterating = map[*pb.Node]int{}
	}
	v.draft.iterating[v.node]++
	return &iterator{view: v, element: element}
}

type iterator struct {
	view    *view
	element func(int) starlark.Value
	next    int
}

func (it *iterator) Next(value *starlark.Value) bool {
	if it.next == it.view.Len() {
		return false
	}
	*value = it.element(it.next)
	it.next++
	return true
}

func (it *iterator) Done() { it.view.draft.iterating[it.view.node]-- }

// viewMethod is a method of the views of type V.
type viewMethod[V stateView] func(v V, args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error)

// bind returns nil for a nil method, which Starlark reports as unknown.
func (m viewMethod[V]) bind(name string, receiver V) starlark.Value {
	if m == nil {
		return nil
	}
	call := func(_ *starlark.Thread, _ *starlark.Builtin, args starlark.Tuple, kwargs []starlark.Tuple,
	) (starlark.Value, error) {
		return m(receiver, args, kwargs)
	}
	return starlark.NewBuiltin(name, call).BindReceiver(receiver)
}
