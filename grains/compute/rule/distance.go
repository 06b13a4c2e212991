package rule

import (
	"math"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// earthRadiusKm is the mean radius.
const earthRadiusKm = 6371.0088

// seriesTerms brings both series below the precision of a double.
const seriesTerms = 12

// distanceKm is the haversine formula. The trigonometry of package math depends on the CPU, and so would a product
// that is added without a conversion to float64. Stored features depend on every bit of the result.
func distanceKm(args ...ref.Val) ref.Val {
	degrees := func(i int) float64 { return float64(args[i].(types.Double)) }
	lat1, lon1, lat2, lon2 := degrees(0), degrees(1), degrees(2), degrees(3)
	isValid := max(math.Abs(lat1), math.Abs(lat2)) <= 90 && max(math.Abs(lon1), math.Abs(lon2)) <= 180
	if !isValid {
		return errNull
	}
	north, east := sine(float64(math.Abs(lat2-lat1)/2)), sine(float64(math.Abs(lon2-lon1)/2))
	cosines := sine(90-lat1) * sine(90-lat2)
	h := min(1, float64(north*north)+float64(cosines*east*east))
	return types.Double(4 * earthRadiusKm * arctangent(math.Sqrt(h)/(1+math.Sqrt(1-h))))
}

// sine takes 0 to 180 degrees.
func sine(degrees float64) float64 {
	x := min(degrees, 180-degrees) * (math.Pi / 180)
	sum := 1.0
	for n := 2 * seriesTerms; n > 0; n -= 2 {
		sum = 1 - sum*x*x/float64(n*(n+1))
	}
	return x * sum
}

// arctangent takes 0 to 1. It halves the angle twice, so that the series converges quickly.
func arctangent(x float64) float64 {
	for range 2 {
		x /= 1 + math.Sqrt(1+float64(x*x))
	}
	sum := 0.0
	for n := 2*seriesTerms + 1; n > 0; n -= 2 {
		sum = 1/float64(n) - float64(sum*x*x)
	}
	return 4 * x * sum
}
