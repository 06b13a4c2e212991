package backtest

import (
	"slices"
	"sort"
	"strconv"

	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const labelsPerPage = 128

// dueLabel is a label with the event time at which it reaches the trainer.
type dueLabel struct {
	due int64
	// arrived is a journal time that it waits for too, or 0.
	arrived int64
	offer   *pb.Offer
}

// bytes includes an estimate for the fixed part.
func (l dueLabel) bytes() int { return 64 + l.offer.SizeVT() }

// labelQueue orders labels by when they are due, and then as they were added. All labels of a history may be due after
// its end, so the pages can spill. The next trim of pages reports a failed read.
type labelQueue struct {
	pages spillMap[labelPage]
	// index has the pages in order. None is empty.
	index   []pageRef
	created int
}

type labelPage []dueLabel

type pageRef struct {
	key      string
	firstDue int64
}

func newLabelQueue(q *Query) *labelQueue {
	return &labelQueue{pages: spillMap[labelPage]{query: q, encode: (*labelPage).encode, decode: decodeLabelPage}}
}

func (p *labelPage) encode() (r extsort.Record) {
	for _, l := range *p {
		offer, _ := l.offer.MarshalVT() // it cannot fail
		r = r.Int(l.due).Int(l.arrived).Text(string(offer))
	}
	return r
}

func decodeLabelPage(r extsort.Record) (*labelPage, error) {
	var page labelPage
	for len(r) > 0 {
		l := dueLabel{r.NextInt(), r.NextInt(), &pb.Offer{}}
		err := l.offer.UnmarshalVT([]byte(r.NextText()))
		if err != nil {
			return nil, err
		}
		page = append(page, l)
	}
	return &page, nil
}

// newPage stores a copy of some labels.
func (q *labelQueue) newPage(labels labelPage) pageRef {
	q.created++
	ref, bytes := pageRef{strconv.Itoa(q.created), labels[0].due}, 0
	for _, l := range labels {
		bytes += l.bytes()
	}
	q.pages.put(ref.key, new(slices.Clone(labels)), bytes)
	return ref
}

func (q *labelQueue) push(l dueLabel) {
	if len(q.index) == 0 {
		q.index = append(q.index, q.newPage(labelPage{l}))
		return
	}
	n := max(0, sort.Search(len(q.index), func(i int) bool { return q.index[i].firstDue > l.due })-1)
	ref := &q.index[n]
	page := q.pages.get(ref.key)
	if page == nil {
		return
	}
	at := sort.Search(len(*page), func(i int) bool { return (*page)[i].due > l.due })
	labels := slices.Insert(*page, at, l)
	if len(labels) <= labelsPerPage {
		ref.firstDue = labels[0].due
		q.pages.put(ref.key, &labels, l.bytes())
		return
	}
	q.pages.discard(ref.key)
	q.index = slices.Replace(q.index, n, n+1, q.newPage(labels[:labelsPerPage/2]), q.newPage(labels[labelsPerPage/2:]))
}

// pop removes the first label if it is known by an event time and a journal time.
func (q *labelQueue) pop(until, arrived int64) (l dueLabel, ok bool) {
	if len(q.index) == 0 || q.index[0].firstDue > until {
		return l, false
	}
	ref := &q.index[0]
	page := q.pages.get(ref.key)
	if page == nil || (*page)[0].arrived > arrived {
		return l, false
	}
	l, labels := (*page)[0], (*page)[1:]
	if len(labels) == 0 {
		q.pages.discard(ref.key)
		q.index = q.index[1:]
		return l, true
	}
	ref.firstDue = labels[0].due
	q.pages.put(ref.key, &labels, -l.bytes())
	return l, true
}

// clone returns a copy in memory.
func (q *labelQueue) clone() *labelQueue {
	c := newLabelQueue(&Query{})
	for _, ref := range q.index {
		page, _ := q.pages.peek(ref.key)
		if page != nil {
			c.index = append(c.index, c.newPage(*page))
		}
	}
	return c
}
