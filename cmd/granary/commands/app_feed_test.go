package commands

import (
	"os"
	"strings"
	"testing"
)

const sizesFeed = `Handle,Title,Type,Variant SKU,Variant Inventory Qty,Variant Price,Status
boots,Boots,Shoes,BOOTS-S,4,20,active
boots,,,BOOTS-M,4,20,
laces,Laces,Shoes,LACES,4,2,active
`

func TestShopJobsWithAPublishKey(t *testing.T) {
	t.Parallel()
	s, admin, as := startWithRoles(t)
	publisher, feed := as("publish:app/store"), t.TempDir()+"/products.csv"
	if err := os.WriteFile(feed, []byte(sizesFeed), 0o600); err != nil {
		t.Fatal(err)
	}
	s.expect("app apply ../../../examples/apps/store/app.yaml"+admin, "", "applied version 1")
	s.expect("app show store"+publisher, "", "each: item")

	const catalog = "import app store catalog -"
	s.expect(catalog+publisher, sizesFeed, "exit 0")
	s.expect(catalog+publisher, strings.ReplaceAll(sizesFeed, ",4,", ",0,"),
		"2 of the 2 items out of the lists, mostly because they would fail a condition on item.stock;")
	s.expect(catalog+publisher, "item,stock\nBOOTS-M,3\n", `only update an item that is not in the catalogue`)
	s.expect(catalog+" --complete"+admin, "rejected_line,rejected_column,rejected_reason,item,stock\n2,,,boots,1\n",
		"import it without --complete")

	const orders, order = "import app store order -", `{"id":"o1","visitor":"ada","items":["BOOTS-M"],"cents":2000}`
	for _, role := range []string{publisher, admin} {
		s.expect(orders+" --dry-run"+role, order, `such as "BOOTS-M", are not in the catalogue`)
	}
	got := s.granary(orders+" --target --skus items="+feed+publisher, order)
	if !strings.Contains(got, "exit 0") || strings.Contains(got, "catalogue") {
		t.Errorf("with --skus: %s", got)
	}
	s.expect(orders+publisher, order, "was imported before with other values")
	got = s.granary(`app rank store home {"visitor":"ada"} --fresh --target`+admin, "")
	if !strings.Contains(got, "laces") || strings.Contains(strings.ToLower(got), "boots") {
		t.Errorf("the buyer of boots gets %s", got)
	}

	s.expect(catalog+publisher, "item,parent,category,price,stock\nCAP-M,cap,Hats,9,1\n", "exit 0")
	s.expect("app block store item cap kap"+admin, "", `no values for 1 key, such as "kap"`)
}
