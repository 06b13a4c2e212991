package frame

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Numbers of the fields of a raftpb.Message and a raftpb.Entry.
const (
	raftType       = 1
	raftTo         = 2
	raftFrom       = 3
	raftTerm       = 4
	raftLogTerm    = 5
	raftIndex      = 6
	raftEntries    = 7
	raftCommit     = 8
	raftSnapshot   = 9
	raftReject     = 10
	raftRejectHint = 11
	raftContext    = 12
	raftVote       = 13
	raftResponses  = 14

	entryType  = 1
	entryTerm  = 2
	entryIndex = 3
	entryData  = 4
)

// Fits tells why a message of Raft cannot go over a link; nil if it can. Messages to the node's own threads never leave
// it, and a snapshot goes as an image.
func Fits(m *raftpb.Message) error {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp,
		raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgTimeoutNow, raftpb.MsgTransferLeader, raftpb.MsgProp,
		raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		return nil
	}
	return fmt.Errorf("%v must not be sent over a peer connection", m.GetType())
}

// errLater is a message of a type that a later version of Raft has.
var errLater = errors.New("unknown message type")

// decoded is a message with room for what it points to, so that it is one allocation.
type decoded struct {
	m                                                         raftpb.Message
	to, from, term, logTerm, index, commit, rejectHint, voted uint64
	typ                                                       raftpb.MessageType
	reject                                                    bool
}

// decodedEntry is the same for an entry.
type decodedEntry struct {
	e           raftpb.Entry
	term, index uint64
	typ         raftpb.EntryType
}

// decodeRaft reads a RaftMessage. With own its entries may point into the data. items counts entries too.
func decodeRaft(data []byte, own bool, items *int) (RaftMessage, error) {
	var shard uint64
	var message []byte
	for len(data) > 0 {
		number, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return RaftMessage{}, protowire.ParseError(n)
		}
		data = data[n:]
		switch number {
		case 1:
			if typ != protowire.VarintType {
				return RaftMessage{}, errWireType
			}
			shard, n = protowire.ConsumeVarint(data)
		case 2:
			if typ != protowire.BytesType {
				return RaftMessage{}, errWireType
			}
			message, n = protowire.ConsumeBytes(data)
		default:
			n = protowire.ConsumeFieldValue(number, typ, data)
		}
		if n < 0 {
			return RaftMessage{}, protowire.ParseError(n)
		}
		data = data[n:]
	}
	m, err := decodeMessage(message, own, items)
	return RaftMessage{Shard: shard, M: m}, err
}

func decodeMessage(data []byte, own bool, items *int) (*raftpb.Message, error) {
	d := &decoded{}
	m := &d.m
	var entries []decodedEntry
	for rest := data; len(rest) > 0; {
		number, typ, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		rest = rest[n:]
		var v uint64
		var value []byte
		switch number {
		case raftEntries, raftContext:
			if typ != protowire.BytesType {
				return nil, errWireType
			}
			value, n = protowire.ConsumeBytes(rest)
		case raftType, raftTo, raftFrom, raftTerm, raftLogTerm, raftIndex, raftCommit, raftReject, raftRejectHint, raftVote:
			if typ != protowire.VarintType {
				return nil, errWireType
			}
			v, n = protowire.ConsumeVarint(rest)
		case raftSnapshot, raftResponses:
			return nil, errors.New("a message with a snapshot or responses must not be sent over a peer connection")
		default:
			n = protowire.ConsumeFieldValue(number, typ, rest)
		}
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		rest = rest[n:]
		switch number {
		case raftType:
			d.typ = raftpb.MessageType(v)
			m.Type = &d.typ
		case raftTo:
			d.to, m.To = v, &d.to
		case raftFrom:
			d.from, m.From = v, &d.from
		case raftTerm:
			d.term, m.Term = v, &d.term
		case raftLogTerm:
			d.logTerm, m.LogTerm = v, &d.logTerm
		case raftIndex:
			d.index, m.Index = v, &d.index
		case raftCommit:
			d.commit, m.Commit = v, &d.commit
		case raftReject:
			d.reject, m.Reject = v != 0, &d.reject
		case raftRejectHint:
			d.rejectHint, m.RejectHint = v, &d.rejectHint
		case raftVote:
			d.voted, m.Vote = v, &d.voted
		case raftContext:
			m.Context = append([]byte{}, value...)
		case raftEntries:
			if entries == nil {
				count := 1 + countEntries(rest)
				if *items += count; *items > maxItems {
					return nil, errItems
				}
				entries = make([]decodedEntry, count)
				m.Entries = make([]*raftpb.Entry, 0, count)
			}
			e := &entries[len(m.Entries)]
			if err := decodeEntry(value, own, e); err != nil {
				return nil, fmt.Errorf("entry: %w", err)
			}
			m.Entries = append(m.Entries, &e.e)
		}
	}
	if d.typ > raftpb.MsgForgetLeader {
		return nil, errLater
	}
	return m, Fits(m)
}

// countEntries counts the entries ahead, up to the first field that cannot be read.
func countEntries(data []byte) int {
	count := 0
	for len(data) > 0 {
		number, _, _, n := field(data)
		if n < 0 {
			break
		}
		if number == raftEntries {
			count++
		}
		data = data[n:]
	}
	return count
}

func decodeEntry(data []byte, own bool, d *decodedEntry) error {
	for len(data) > 0 {
		number, typ, n := protowire.ConsumeTag(data)
		if n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
		var v uint64
		switch number {
		case entryData:
			if typ != protowire.BytesType {
				return errWireType
			}
			var value []byte
			if value, n = protowire.ConsumeBytes(data); n >= 0 {
				if !own {
					value = append([]byte{}, value...)
				}
				d.e.Data = value[:len(value):len(value)]
			}
		case entryType, entryTerm, entryIndex:
			if typ != protowire.VarintType {
				return errWireType
			}
			v, n = protowire.ConsumeVarint(data)
		default:
			n = protowire.ConsumeFieldValue(number, typ, data)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		data = data[n:]
		switch number {
		case entryType:
			d.typ = raftpb.EntryType(v)
			d.e.Type = &d.typ
		case entryTerm:
			d.term, d.e.Term = v, &d.term
		case entryIndex:
			d.index, d.e.Index = v, &d.index
		}
	}
	return nil
}

// sizeMessage is the length of a message.
func sizeMessage(m *raftpb.Message) int {
	n := sizeOptional(m.To) + sizeOptional(m.From) + sizeOptional(m.Term) + sizeOptional(m.LogTerm) + sizeOptional(m.Index) +
		sizeOptional(m.Commit) + sizeOptional(m.RejectHint) + sizeOptional(m.Vote)
	if m.Type != nil {
		n += 1 + protowire.SizeVarint(uint64(*m.Type))
	}
	if m.Reject != nil {
		n += 2
	}
	if m.Context != nil {
		n += 1 + protowire.SizeBytes(len(m.Context))
	}
	for _, e := range m.GetEntries() {
		n += 1 + protowire.SizeBytes(sizeEntry(e))
	}
	return n
}

func sizeEntry(e *raftpb.Entry) int {
	n := sizeOptional(e.Term) + sizeOptional(e.Index)
	if e.Type != nil {
		n += 1 + protowire.SizeVarint(uint64(*e.Type))
	}
	if e.Data != nil {
		n += 1 + protowire.SizeBytes(len(e.Data))
	}
	return n
}

// sizeOptional is the length of a number with a tag of one byte, as all tags here have.
func sizeOptional(v *uint64) int {
	if v == nil {
		return 0
	}
	return 1 + protowire.SizeVarint(*v)
}

// message writes what sizeMessage measured.
func (w *writer) message(m *raftpb.Message) {
	if m.Type != nil {
		w.varint(raftType, uint64(*m.Type))
	}
	w.optional(raftTo, m.To)
	w.optional(raftFrom, m.From)
	w.optional(raftTerm, m.Term)
	w.optional(raftLogTerm, m.LogTerm)
	w.optional(raftIndex, m.Index)
	for _, e := range m.GetEntries() {
		w.open(raftEntries, sizeEntry(e))
		if e.Type != nil {
			w.varint(entryType, uint64(*e.Type))
		}
		w.optional(entryTerm, e.Term)
		w.optional(entryIndex, e.Index)
		if e.Data != nil {
			w.bytes(entryData, e.Data)
		}
	}
	w.optional(raftCommit, m.Commit)
	if m.Reject != nil {
		w.varint(raftReject, protowire.EncodeBool(*m.Reject))
	}
	w.optional(raftRejectHint, m.RejectHint)
	if m.Context != nil {
		w.bytes(raftContext, m.Context)
	}
	w.optional(raftVote, m.Vote)
}
