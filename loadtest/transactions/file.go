package transactions

import (
	"cmp"
	"io"
	"iter"
	"os"
	"strconv"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/loadtest/internal/keys"
)

// idBits is the size of the ids that are kept. The ledger has room for one more bit.
const idBits = 55

// File is the transactions of a file in any format that `granary import` reads. It is a [Source].
type File struct{ *cursor }

type cursor struct {
	set  *dataset.Set[dataset.Transaction]
	next func() (dataset.Transaction, error, bool)
	stop func()
}

// Open reads and sorts the transactions of a file. A bad row is an error that names its line.
func Open(path string) (*File, error) {
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return Read(path, in)
}

// Read is like [Open]. The name is for error messages.
func Read(name string, in io.Reader) (*File, error) {
	set, err := dataset.FromStream(name, in, dataset.ReadTransactions)
	if err != nil {
		return nil, err
	}
	return FromSet(set), nil
}

// FromSet takes over a file that the command line has read.
func FromSet(set *dataset.Set[dataset.Transaction]) *File {
	next, stop := iter.Pull2(set.All())
	return &File{&cursor{set, next, stop}}
}

// Close releases the file. It does not close what was given to [Read].
func (f *File) Close() error {
	f.stop()
	f.set.Close()
	return nil
}

// Next returns the next transaction, or [io.EOF]. A refund, or a row whose id is text, is numbered by its line.
func (f *File) Next() (Transaction, error) {
	t, err, ok := f.next()
	if err != nil || !ok {
		return Transaction{}, cmp.Or(err, io.EOF)
	}
	id, err := strconv.ParseUint(t.ID, 10, idBits)
	if err != nil || strconv.FormatUint(id, 10) != t.ID || t.Cents < 0 {
		id = 1<<idBits | uint64(t.Line)
	}
	if t.Derived { // its charge may be numbered by the same line
		id |= 1 << (idBits - 1)
	}
	return Transaction{
		ID: id, Time: t.Time, Customer: keys.Number(t.Account), Terminal: keys.Number(t.Merchant), Cents: t.Cents,
		Fraud: t.Fraud, Scenario: t.Scenario, Currency: t.Currency,
	}, nil
}
