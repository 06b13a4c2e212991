// Package portable provides math functions that return the same bits on every CPU.
//
// Handlers are replayed on other machines, so they must not call math.Exp, math.Log or math.Pow, whose last bits
// depend on the processor. Basic arithmetic and math.Sqrt are safe, except that the compiler may fuse x*y + z into
// one operation with a single rounding. Write float64(x*y) + z to prevent that.
//
// Stored grain state depends on these results, so they must never change, even to become more accurate.
package portable

import "math"

// ln2Hi has 32 significant bits, so its product with any float64 exponent is exact.
const (
	ln2Hi = 0x1.62e42feep-1
	ln2Lo = math.Ln2 - ln2Hi
)

// mulAdd returns x*y + z with the product rounded first.
func mulAdd(x, y, z float64) float64 { return float64(x*y) + z }

// Exp returns e**x with a relative error below 5e-16. Special cases are those of [math.Exp].
func Exp(x float64) float64 {
	switch {
	case math.IsNaN(x):
		return math.NaN()
	case x > 710:
		return math.Inf(1)
	case x < -746:
		return 0
	}
	// e**x = 2**k * e**r with |r| <= ln(2)/2, where the [6/6] Padé approximant is accurate to 2e-19.
	k := math.Floor(mulAdd(x, math.Log2E, 0.5))
	r := mulAdd(k, -ln2Lo, mulAdd(k, -ln2Hi, x))
	z := r * r
	even := mulAdd(z, mulAdd(z, mulAdd(z, 1.0/665280, 1.0/792), 5.0/44), 1)
	odd := float64(r * mulAdd(z, mulAdd(z, 1.0/15840, 1.0/66), 0.5))
	y := 1 + (odd+odd)/(even-odd)
	if math.Abs(k) > 1000 {
		return math.Ldexp(y, int(k))
	}
	return float64(y * math.Float64frombits(uint64(k+1023)<<52))
}

// Log returns the natural logarithm of x with a relative error below 5e-16. Special cases are those of [math.Log].
func Log(x float64) float64 {
	switch {
	case math.IsNaN(x) || x < 0:
		return math.NaN()
	case x == 0:
		return math.Inf(-1)
	case math.IsInf(x, 1):
		return x
	}
	m, exponent := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m += m
		exponent--
	}
	// log(1+f) = 2*atanh(s) = f - s*(f - 2s²/3 - 2s⁴/5 - ...) with s = f/(2+f) and |s| < 0.172.
	f, k := m-1, float64(exponent)
	s := f / (2 + f)
	z := s * s
	w := z * z
	even := mulAdd(w, mulAdd(w, mulAdd(w, mulAdd(w, 2.0/19, 2.0/15), 2.0/11), 2.0/7), 2.0/3)
	odd := mulAdd(w, mulAdd(w, mulAdd(w, mulAdd(w, 2.0/21, 2.0/17), 2.0/13), 2.0/9), 2.0/5)
	tail := mulAdd(z, mulAdd(z, odd, even), -f)
	return mulAdd(k, ln2Hi, f+mulAdd(s, tail, float64(k*ln2Lo)))
}

// Pow returns x**y with a relative error below 5e-16 * (1 + |y*ln(x)|), so Pow(2, 3) need not be exactly 8.
// Special cases are those of [math.Pow].
func Pow(x, y float64) float64 {
	switch {
	case y == 0 || x == 1 || x == -1 && math.IsInf(y, 0):
		return 1
	case math.IsNaN(x) || x < 0 && !math.IsInf(x, -1) && y != math.Trunc(y):
		return math.NaN()
	case y == 1:
		return x
	}
	result := Exp(y * Log(math.Abs(x)))
	if math.Signbit(x) && math.Abs(math.Mod(y, 2)) == 1 {
		return -result
	}
	return result
}

// Sigmoid returns the logistic function 1 / (1 + e**-x).
func Sigmoid(x float64) float64 { return 1 / (1 + Exp(-x)) }
