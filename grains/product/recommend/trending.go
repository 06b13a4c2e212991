package recommend

import (
	"hash/crc32"
	"math"
	"slices"
	"sort"
	"strconv"

	"github.com/granary-dev/granary/grains"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

const (
	trendingKind = "granary.trending"
	// A product reports to one partition, and a query reads all of them.
	partitions    = 4
	partitionSize = 64
)

// Trending is the helper kind that keeps the products with the highest trend.
var Trending = grains.Kind[*productv1.Trending]{
	Name:     trendingKind,
	Version:  1,
	Doc:      "a partition of the trending products, overall or in a category",
	Handlers: grains.Handlers[*productv1.Trending]{grains.On(trendChanged)},
}.MustDefine()

// ReportTrend sends the trend of the turn's product to the list of a category, or to the overall list for "".
func ReportTrend(t *grains.Turn, category string, trend float64) {
	partition := int(crc32.ChecksumIEEE([]byte(t.Key())) % partitions)
	t.Send(trendingKind+"/"+partitionKey(partition, category), &productv1.TrendChanged{Product: t.Key(), Trend: trend})
}

// StartTrending starts to read all partitions of the list of a category, or of the overall list for "".
func StartTrending(v *grains.View, category string) (wait func() ([]*productv1.Trending, error)) {
	keys := make([]string, partitions)
	for i := range keys {
		keys[i] = partitionKey(i, category)
	}
	return grains.StartRead[*productv1.Trending](v, trendingKind, keys...)
}

func partitionKey(partition int, category string) string {
	if category == "" {
		return strconv.Itoa(partition)
	}
	return strconv.Itoa(partition) + "/" + category
}

func trendChanged(_ *grains.Turn, s *productv1.Trending, e *productv1.TrendChanged) error {
	if err := CheckName("product", e.Product); err != nil {
		return err
	}
	if e.Trend < 0 || math.IsNaN(e.Trend) || math.IsInf(e.Trend, 0) {
		return grains.Rejectf("trend is %v; it must be finite and not negative", e.Trend)
	}
	if i := slices.Index(s.Products, e.Product); i >= 0 {
		s.Products, s.Trends = slices.Delete(s.Products, i, i+1), slices.Delete(s.Trends, i, i+1)
	}
	if e.Trend > 0 {
		i := sort.Search(len(s.Trends), func(i int) bool { return s.Trends[i] < e.Trend })
		n := min(len(s.Trends)+1, partitionSize)
		s.Products, s.Trends = slices.Insert(s.Products, i, e.Product)[:n], slices.Insert(s.Trends, i, e.Trend)[:n]
	}
	return nil
}
