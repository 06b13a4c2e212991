package actors

import (
	"math/rand/v2"
	"testing"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/grains"
)

func TestOnlyReusedGrainsStayWhateverTheBudget(t *testing.T) {
	kind := &grains.Definition{RarelyUsed: true}
	r := residents{pool: NewPool(1 << 40)}
	r.reset()
	resident := map[uint64]*activation{}
	use := func(n uint64, turn bool) {
		hash := rand.NewPCG(n, n).Uint64()
		if resident[hash] == nil {
			resident[hash] = &activation{kind: kind, state: &emptypb.Empty{}, hash: hash}
			r.add(resident[hash])
		}
		if turn {
			r.noteTurn(resident[hash])
		}
		r.touch(resident[hash])
		r.expire(func(a *activation) bool {
			r.remove(a)
			delete(resident, a.hash)
			return true
		})
	}
	const shops, cards = 500, 1_000_000
	random := rand.New(rand.NewPCG(1, 2))
	for range 3 * reuseWindow {
		use(random.Uint64N(shops), true)
		use(shops+random.Uint64N(cards), true)
	}
	if r.count < shops || r.count > 2*shops {
		t.Errorf("%d grains are in memory, want the %d shops and few cards", r.count, shops)
	}
	for n := range uint64(reuseWindow + readWindow) {
		use(2*cards+n, false)
	}
	if r.count != readWindow {
		t.Errorf("%d grains are in memory after a scan, want %d", r.count, readWindow)
	}
}
