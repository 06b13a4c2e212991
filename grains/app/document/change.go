package document

import (
	"fmt"
	"slices"
	"strconv"

	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// Apply makes a journaled change, and returns by how much the [Size] of the root has grown.
func Apply(root *pb.Node, c *pb.Change) (growth int64, err error) {
	if c.Operation == pb.Operation_OPERATION_CLEAR {
		return empty(root, c.Path)
	}
	if len(c.Path) == 0 {
		return 0, errNoPath(c.Path)
	}
	last := c.Path[len(c.Path)-1]
	parent, err := follow(root, c.Path[:len(c.Path)-1])
	if err != nil {
		return 0, err
	}
	from, found := locate(parent, last)
	to := from
	if from < 0 || !found && c.Operation != pb.Operation_OPERATION_INSERT {
		return 0, errNoPath(c.Path)
	}
	if c.Operation != pb.Operation_OPERATION_INSERT {
		to++
		growth -= Size(parent.Children[from])
	}
	if c.Operation == pb.Operation_OPERATION_REMOVE {
		parent.Children = slices.Delete(parent.Children, from, to)
		return growth, nil
	}
	value, err := Decode(c.Json)
	if err != nil {
		return 0, err
	}
	if parent.Json == Object {
		value.Name = last
	}
	parent.Children = slices.Replace(parent.Children, from, to, value)
	return growth + Size(value), nil
}

func empty(root *pb.Node, path []string) (growth int64, err error) {
	n, err := follow(root, path)
	if err != nil {
		return 0, err
	}
	before := Size(n)
	n.Children = nil
	return Size(n) - before, nil
}

func follow(n *pb.Node, path []string) (*pb.Node, error) {
	for _, step := range path {
		i, found := locate(n, step)
		if !found {
			return nil, errNoPath(path)
		}
		n = n.Children[i]
	}
	return n, nil
}

// locate returns -1 if no child could be inserted at a step.
func locate(parent *pb.Node, step string) (index int, found bool) {
	if parent.Json == Object {
		return Find(parent, step)
	}
	i, err := strconv.Atoi(step)
	if err != nil || parent.Json != Array || i < 0 || i > len(parent.Children) {
		return -1, false
	}
	return i, i < len(parent.Children)
}

func errNoPath(path []string) error { return fmt.Errorf("the state has no value at %q", path) }
