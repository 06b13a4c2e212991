package backtest

import (
	"hash/maphash"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/writeback"
)

// slotHeader is the size of the three numbers that start a slot.
const slotHeader = 3 * 8

// diskTable is a chained hash table in a temporary file. Unlike a Pebble store, it needs no directory, so a killed node
// leaves no user data behind.
//
// A slot has the location of the next slot in its chain, the hash of its key, its capacity, the key and the value.
// A value that outgrows its slot gets a new one at the head of the chain, which hides the old one.
type diskTable struct {
	file *writeback.File
	// heads has the location of each chain. A location is an offset plus 1, and 0 ends a chain.
	heads []int64
	space extsort.Space
}

type slot struct {
	offset, capacity int64
	value            string
}

func newDiskTable(chains int, reserve func(bytes int64) error) (*diskTable, error) {
	file, err := extsort.TempFile()
	if err != nil {
		return nil, err
	}
	space := extsort.Space{Reserve: reserve}
	return &diskTable{file: writeback.New(file), heads: make([]int64, chains), space: space}, nil
}

func (t *diskTable) chain(key string) (head *int64, hash int64) {
	sum := maphash.String(seed, key)
	return &t.heads[sum%uint64(len(t.heads))], int64(sum)
}

// find returns nil for an unknown key.
func (t *diskTable) find(key string) (*slot, error) {
	head, hash := t.chain(key)
	for next := *head; next != 0; {
		offset := next - 1
		header, err := t.read(offset, slotHeader)
		if err != nil {
			return nil, err
		}
		next = header.NextInt()
		slotHash, capacity := header.NextInt(), header.NextInt()
		if slotHash != hash {
			continue
		}
		body, err := t.read(offset+slotHeader, capacity)
		if err != nil {
			return nil, err
		}
		slotKey, value := body.NextText(), body.NextText()
		if slotKey == key {
			return &slot{offset, capacity, value}, nil
		}
	}
	return nil, nil
}

func (t *diskTable) read(offset, size int64) (extsort.Record, error) {
	data := make([]byte, size)
	_, err := t.file.ReadAt(data, offset)
	return data, err
}

func (t *diskTable) put(key, value string) error {
	old, err := t.find(key)
	if err != nil || old != nil && old.value == value {
		return err
	}
	body := extsort.Record{}.Text(key).Text(value)
	if old != nil && int64(len(body)) <= old.capacity {
		_, err = t.file.WriteAt(body, old.offset+slotHeader)
		return err
	}
	if old != nil { // doubling bounds the space of the hidden slots
		body = append(body, make([]byte, len(body))...)
	}
	head, hash := t.chain(key)
	record := append(extsort.Record{}.Int(*head).Int(hash).Int(int64(len(body))), body...)
	offset := t.space.Used()
	err = t.space.Grow(int64(len(record)))
	if err != nil {
		return err
	}
	*head = offset + 1
	_, err = t.file.WriteAt(record, offset)
	return err
}

func (t *diskTable) close() {
	_ = t.file.Close() // its contents are discarded
	t.space.Release()
}
