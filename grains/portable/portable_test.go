package portable

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"
)

// sample calls visit with seeded arguments: x in ±512 at many scales, and a positive p.
func sample(visit func(x, p float64)) {
	random := rand.NewPCG(1, 2)
	for i := range 50_000 {
		x := math.Ldexp(float64(int64(random.Uint64())>>11), -43-i%16)
		p := math.Ldexp(float64(random.Uint64()>>11), -52+(i%2001-1000)*(i%3/2))
		visit(x, p)
	}
}

func near(got, want, tolerance float64) bool {
	return math.Float64bits(got) == math.Float64bits(want) || math.IsNaN(got) && math.IsNaN(want) ||
		math.Abs(got/want-1) <= tolerance
}

func TestAccuracy(t *testing.T) {
	sample(func(x, p float64) {
		check := func(name string, got, want, tolerance float64) {
			if !near(got, want, tolerance) {
				t.Fatalf("%s = %v, want %v (x = %v, p = %v)", name, got, want, x, p)
			}
		}
		check("Exp(x)", Exp(x), math.Exp(x), 5e-16)
		check("Log(p)", Log(p), math.Log(p), 5e-16)
		check("Sigmoid(x)", Sigmoid(x), 1/(1+math.Exp(-x)), 1e-15)
		if size := math.Abs(x * math.Log(p)); size < 700 && math.Abs(x) < 4 {
			check("Pow(p, x)", Pow(p, x), math.Pow(p, x), 5e-16*(1+size))
		}
	})
}

func TestSpecialCases(t *testing.T) {
	var values []float64
	for _, x := range []float64{0, 0.5, 1, 2, 3, 700, 745, 800, math.MaxFloat64, math.Inf(1), math.NaN()} {
		values = append(values, x, -x)
	}
	for _, x := range values {
		if !near(Exp(x), math.Exp(x), 5e-16) || !near(Log(x), math.Log(x), 5e-16) {
			t.Errorf("x = %v: Exp = %v, Log = %v", x, Exp(x), Log(x))
		}
		for _, y := range values {
			if got, want := Pow(x, y), math.Pow(x, y); !near(got, want, 1e-12) {
				t.Errorf("Pow(%v, %v) = %v, want %v", x, y, got, want)
			}
		}
	}
	if got := Log(math.SmallestNonzeroFloat64); !near(got, -1074*math.Ln2, 5e-16) {
		t.Errorf("Log of the smallest float = %v", got)
	}
}

func TestDigest(t *testing.T) {
	var results []byte
	sample(func(x, p float64) {
		for _, y := range []float64{Exp(x), Log(p), Pow(p, x), Sigmoid(x)} {
			results = binary.LittleEndian.AppendUint64(results, math.Float64bits(y))
		}
	})
	const want = "677704e73d343d3a9d56a5ff610ee0469ef2c3406673d30df63925fbc68e0c62"
	if got := fmt.Sprintf("%x", sha256.Sum256(results)); got != want {
		t.Errorf("digest = %s, want %s: stored grains would replay differently", got, want)
	}
}

func TestDigestWithoutFMA(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestDigest$")
	cmd.Env = append(os.Environ(), "GODEBUG=cpu.fma=off")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
