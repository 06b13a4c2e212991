package commands

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/granary-dev/granary/test/testkit"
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
	s.expect("app apply ../../examples/apps/store/app.yaml"+admin, "", "applied version 1")
	s.expect("app show store"+publisher, "", "each: item")

	const catalog = "import app store catalog -"
	s.expect(catalog+publisher, sizesFeed, "exit 0")
	s.expect(catalog+publisher, strings.ReplaceAll(sizesFeed, ",4,", ",0,"),
		"2 of the 2 items out of the lists, mostly because they would fail a condition on item.stock;")
	s.expect(catalog+publisher, "item,stock\nBOOTS-M,3\n", `only update an item that is not in the catalogue`)
	s.expect(catalog+publisher, "item,price,stock\nBOOTS-S,9,3\n", `only update an item that is not in the catalogue`)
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

func TestAdviceOnUnknownItemsWorks(t *testing.T) {
	t.Parallel()
	s, admin, _ := startWithRoles(t)
	const catalog, views = "import app store catalog - --complete", "import app store view -"
	const feed = "id,item_group_id,title,product_type,availability,price\nCAP-M,cap,Cap,Hats,in_stock,20.00 EUR\n"
	rows := "visitor,item\n" + strings.Repeat("ada,cap\n", 20)
	isReported := func() bool { return strings.Contains(s.granary("status --target"+admin, ""), "not in the catalogue") }
	s.expect("app apply ../../examples/apps/store/app.yaml"+admin, "", "applied version 1")
	s.expect(catalog+admin, feed, "exit 0")
	got := s.granary(views+" --target"+admin, rows)
	if !strings.Contains(got, "--complete --shrink --map item=COLUMN") {
		t.Fatal(got)
	}
	testkit.Eventually(t, "the problem", isReported)
	s.expect(regexp.MustCompile(`import undo \w+`).FindString(got)+" --yes"+admin, "", "exit 0")
	testkit.Eventually(t, "the end of the problem", func() bool { return !isReported() })

	got = s.granary(catalog+" -o json --target"+admin, feed)
	if strings.Contains(got, `"removed"`) || !strings.Contains(got, `"hiddenKeys": 1`) {
		t.Errorf("after the undo: %s", got)
	}
	s.expect(catalog+" --shrink --map item=item_group_id -o json"+admin, feed, `"removed": 1`)
	got = s.granary(views+" --target"+admin, rows)
	if !strings.Contains(got, "exit 0") || strings.Contains(got, "catalogue") {
		t.Errorf("with a catalogue of products: %s", got)
	}
}
