package membership

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/hashicorp/memberlist"

	gossipv1 "github.com/granary-dev/granary/proto/granary/gossip/v1"
)

// metadata is what a node says of itself, as Go values. On the wire it is a gossipv1.Metadata.
type metadata struct {
	store   string // 32 hex digits
	epoch   uint64
	node    uint64
	cluster uint64
	peer    string
	api     string
	zone    string
	version string
	goarch  string
	leaving bool
	joins   bool

	terminating bool
}

// maxMetadata is memberlist's limit, in bytes.
const maxMetadata = memberlist.MetaMaxSize

// storeBytes is the length of a data folder's id.
const storeBytes = 16

func (m metadata) encode() []byte {
	store, _ := hex.DecodeString(m.store)
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(&gossipv1.Metadata{
		Store: store, Epoch: m.epoch, Node: m.node, Cluster: m.cluster,
		PeerAddress: m.peer, ApiAddress: m.api, Zone: m.zone, Version: m.version, Goarch: m.goarch,
		Leaving: m.leaving, Joins: m.joins, Terminating: m.terminating,
	})
	if err != nil {
		panic(err) // only a string that is not UTF-8, which the options were checked for
	}
	return b
}

// fits says whether the metadata will fit whatever id and cluster the node comes to have.
func (m metadata) fits() error {
	most := m
	most.node, most.cluster = math.MaxUint32, math.MaxUint64
	most.leaving, most.joins, most.terminating = true, true, true
	if n := len(most.encode()); n > maxMetadata {
		return fmt.Errorf("node metadata is %d bytes, over the limit of %d: shorten the peer address (%d), "+
			"the API address (%d), the zone (%d) or the version (%d)",
			n, maxMetadata, len(m.peer), len(m.api), len(m.zone), len(m.version))
	}
	return nil
}

// decode reads what another node says of itself, and refuses what none of ours says.
func decode(b []byte) (metadata, error) {
	if len(b) > maxMetadata {
		return metadata{}, fmt.Errorf("member metadata is %d bytes, over the limit of %d", len(b), maxMetadata)
	}
	var p gossipv1.Metadata
	if err := proto.Unmarshal(b, &p); err != nil {
		return metadata{}, fmt.Errorf("member metadata is not in Granary's format: %w", err)
	}
	switch {
	case len(p.Store) != storeBytes:
		return metadata{},
			fmt.Errorf("member metadata is not in Granary's format: the store id is %d bytes", len(p.Store))
	case p.Epoch == 0:
		return metadata{}, errors.New("member metadata has no boot epoch")
	case p.Node > math.MaxUint32:
		return metadata{}, fmt.Errorf("node id %d exceeds the maximum of %d", p.Node, uint32(math.MaxUint32))
	}
	return metadata{
		store: hex.EncodeToString(p.Store), epoch: p.Epoch, node: p.Node, cluster: p.Cluster,
		peer: p.PeerAddress, api: p.ApiAddress, zone: p.Zone, version: p.Version, goarch: p.Goarch,
		leaving: p.Leaving, joins: p.Joins, terminating: p.Terminating,
	}, nil
}

// lifeName is what a process is called in gossip.
func lifeName(store string, epoch uint64, nonce uint32) string {
	return fmt.Sprintf("%.8s-%d-%08x", store, epoch, nonce)
}

// named says whether a process with this metadata may be called so.
func (m metadata) named(name string) bool {
	nonce, ok := strings.CutPrefix(name, fmt.Sprintf("%.8s-%d-", m.store, m.epoch))
	n, err := strconv.ParseUint(nonce, 16, 32)
	return ok && err == nil && name == lifeName(m.store, m.epoch, uint32(n))
}
