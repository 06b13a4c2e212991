package yamlfile

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

const (
	// maxAliasBytes bounds what all aliases of a document stand for.
	maxAliasBytes = 1 << 20
	// maxKeys bounds a mapping, because the decoder compares every key with every other.
	maxKeys = 1000
)

// checkSize refuses a document that is small as text but takes long to read.
func checkSize(document *yaml.Node) error {
	_, err := (&counter{anchors: map[*yaml.Node]int{}}).size(document)
	return err
}

type counter struct {
	anchors map[*yaml.Node]int // expanded sizes; an alias inside its own anchor counts as empty
	aliased int
}

func (c *counter) size(n *yaml.Node) (int, error) {
	if n.Kind == yaml.AliasNode {
		if c.aliased += c.anchors[n.Alias]; c.aliased > maxAliasBytes {
			return 0, &Error{Line: n.Line,
				Message: fmt.Sprintf("aliases expand to more than %d MiB; remove the repeated ones", maxAliasBytes>>20)}
		}
		return c.anchors[n.Alias], nil
	}
	if n.Kind == yaml.MappingNode && len(n.Content) > 2*maxKeys {
		return 0, &Error{Line: n.Line,
			Message: fmt.Sprintf("the mapping has more than %d keys; check that this is the right file", maxKeys)}
	}
	total := 1 + len(n.Value)
	for _, child := range n.Content {
		size, err := c.size(child)
		if err != nil {
			return 0, err
		}
		total += size
	}
	if n.Anchor != "" {
		c.anchors[n] = total
	}
	return total, nil
}
