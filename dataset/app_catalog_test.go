package dataset

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	oldShopify = "Handle,Title,Vendor,Type,Published,Option1 Value,Variant SKU,Variant Inventory Tracker," +
		"Variant Inventory Qty,Variant Inventory Policy,Variant Price,Image Src,Status\n"
	newShopify = "URL handle,Title,Vendor,Type,Published on online store,Option1 value,SKU,Inventory tracker," +
		"Inventory quantity,Continue selling when out of stock,Price,Product image URL,Status\n"
	shopifyRows = `coat,Coat,Mill,Coats,TRUE,S,'001,shopify,0,deny,30.00,a.jpg,active
coat,,,,,M,c-m,shopify,2,deny,45.00,,
coat,,,,,,,,,,,b.jpg,
cap,,,,,L,cap-l,shopify,-2,DENY,9.00,,
cap,Cap,Mill,Hats,TRUE,S,cap-s,shopify,0,DENY,8.00,,Active
coat,,,,,L,c-l,shopify,3,deny,40.00,,
draft,Draft,Mill,,TRUE,S,d-s,shopify,5,deny,1.00,,draft
draft,,,,,M,d-m,shopify,5,deny,1.00,,
hidden,Hidden,Mill,,FALSE,S,h,shopify,5,deny,2.00,,active
later,Later,Mill,,TRUE,S,l,shopify,-1,continue,3.00,,active
gift,Gift,Mill,,TRUE,S,g,,0,deny,4.00,,active
`
	wooCommerce = `ID,Type,SKU,Published,Visibility in catalog,In stock?,Stock,Backorders allowed?,Regular price,` +
		`Categories,Parent
11,"variation, virtual",tee-s,1,visible,0,0,0,10,,tee
1,variable,tee,1,visible,1,,0,,"Wear > Tees, Odds\, ends",
2,variable,,'-1,visible,1,,0,,Wear,
3,simple,mug,1,visible,backorder,'-2,notify,5,Home,
4,simple,pen,1,hidden,1,7,0,2,Home,
5,simple,ink,1,visible,1,,0,3,Home,
12,variation,tee-m,1,visible,1,4,0,12,,tee
13,variation,tee-l,1,visible,1,parent,0,14,,id:1
14,variation,tee-x,0,visible,1,9,0,1,,tee
21,variation,,1,visible,1,4,0,20,,id:2
`
	googleTSV = "id\ttitle\tavailability\tprice\titem group id\tproduct_type\n" +
		"a1\tA\tout of stock\t10.00 USD\ta\tHome>Lamps\n" +
		"a2\tA\tin_stock\t1,200.00 USD\ta\tHome>Lamps\n" +
		"b\tB\tpreorder\t12.00 USD\t\t\n"
	googleRSS = `<?xml version="1.0" encoding="ISO-8859-1"?>
<rss xmlns:g="http://base.google.com/ns/1.0" version="2.0"><channel><title>Shop</title>
<item><g:id>a1</g:id><title>A` + "\xe9" + `</title><g:availability>out_of_stock</g:availability>
<g:shipping><g:price>1.00 USD</g:price></g:shipping><g:price>10.00 USD</g:price>
<g:item_group_id>a</g:item_group_id><g:product_type>Home &gt; Lamps</g:product_type></item>
<item><g:id>a2</g:id><g:availability> in stock </g:availability><g:price>1200.00 USD</g:price>
<g:item_group_id>a</g:item_group_id><g:product_type><![CDATA[Home > Lamps]]></g:product_type></item><item>
<g:id>b</g:id><g:availability>backorder</g:availability><g:price>12.00 USD</g:price></item>
</channel></rss>`
	googleAtom = `<feed xmlns="http://www.w3.org/2005/Atom" xmlns:g="http://base.google.com/ns/1.0"><id>shop</id>
<entry><id>tag:b</id><g:id>b</g:id><link href="b.html"/><g:availability>in_stock</g:availability>
<g:price>12.00 USD</g:price><g:product_type>Home</g:product_type><g:item_group_id/></entry></feed>`

	storeFields = "stock: int, price: double, category: string, parent: string"
)

// readCatalog returns the values of each row, the bad rows and the warnings, or else the error.
func readCatalog(t testing.TB, fields, file string, o tabular.Options) string {
	t.Helper()
	parsed, err := spec.Parse("{app: a, edition: 2, events: {e: {replaces: true, store: all, fields: {item: string, " +
		fields + "}}}, entities: {x: {key: item, features: {stock: {last: e.stock}}}}}")
	var rows, notes []string
	schema := &AppSchema{Warn: func(text string) { notes = append(notes, text) }}
	if err != nil || schema.Use(&appv1.App{Active: &appv1.AppVersion{Spec: parsed}}, "e") != nil {
		t.Fatalf("%s: %v", fields, err)
	}
	reject := func(e *tabular.RowError) error {
		notes = append(notes, e.Error())
		return nil
	}
	set, err := schema.Read(t.Context(), strings.NewReader(file), Options{Options: o, Reject: reject})
	if err != nil {
		return err.Error()
	}
	defer set.Close()
	for e, err := range set.All() {
		row, fault := schema.Event().Check(e.JSON, time.Now())
		if err != nil || fault != nil {
			t.Fatalf("%s: %v, %v", e.JSON, err, fault)
		}
		values := strings.TrimSuffix(fmt.Sprintln(row[:len(parsed.Events[0].Fields)-1]...), "\n")
		rows = append(rows, strings.ReplaceAll(values, "<nil>", "-"))
	}
	return strings.Join(append(rows, notes...), "; ")
}

func TestFeeds(t *testing.T) {
	const products = "cap 0 8 Hats cap; coat 5 40 Coats coat; draft 0 1 - draft; hidden 0 2 - hidden; " +
		"later 1 3 - later; gift 1 4 - gift"
	const both = "; products and their variations are both items; to import only one kind, pass " +
		"--where 'Type!~variation' or --where 'Type~variation'"
	const lamps = "a1 0 10 Home > Lamps a; a2 1 1200 Home > Lamps a; b 1 12 - b"
	long := strings.Repeat("x", 90_000)
	for name, c := range map[string]struct{ fields, file, key, want string }{
		"old Shopify": {storeFields, oldShopify + shopifyRows, "", products},
		"new Shopify": {storeFields, newShopify + shopifyRows, "", products},
		"Shopify by SKU": {"stock: bool, vendor: string, parent: string", oldShopify + shopifyRows, "sku",
			"001 false Mill coat; c-m true Mill coat; cap-l false Mill cap; cap-s false Mill cap; c-l true Mill coat; " +
				"d-s false Mill draft; d-m false Mill draft; h false Mill hidden; l true Mill later; g true Mill gift"},
		"an app for the old names": {`stock: {type: int, from: "Variant Inventory Qty"}`,
			newShopify + "a,A,,,,S,,shopify,0,,1,,active\na,,,,,M,,shopify,4,,1,,\n", "", `a 4; the variants of "a" ` +
				`differ in "Inventory quantity", but the field stock keeps only the value of the cheapest one in stock; ` +
				`declare it as a list to keep them all`},
		"sizes in stock, and all SKUs": {`stock: int, sizes: {type: [string], from: "Option1 Value"}, sku: [string]`,
			oldShopify + shopifyRows[:strings.Index(shopifyRows, "draft")], "",
			"cap 0 [] [cap-l cap-s]; coat 5 [M L] [001 c-m c-l]"},
		"sizes of Google": {"stock: int, size: [int], color: [string]", "id,item_group_id,availability,size,color\n" +
			"a1,a,in_stock,41,red|tan\na2,a,out_of_stock,42,blue\na3,a,in_stock,43,red\n", "item_group_id",
			"a 2 [41 43] [red tan]"},
		"sizes of WooCommerce": {`stock: int, sizes: {type: [string], from: "Attribute 1 value(s)"}`,
			"ID,Type,Published,In stock?,Regular price,Parent,Attribute 1 value(s)\n1,variable,1,1,,,\"S, M, L\"\n" +
				"2,variation,1,1,9,id:1,S\n3,variation,1,0,9,id:1,M\n4,variation,1,1,9,id:1,L\n", "",
			"1 2 [S L]; 2 1 [S]; 3 0 [M]; 4 1 [L]" + both},
		"long description": {"stock: int", "Handle,Title,Body (HTML),Variant Inventory Qty,Status\na,A,x,1,active\n" +
			"b,B," + long + ",2,active\nc,C," + long + ",3,active\n", "", `a 1; b 2; c 3; the column "Body (HTML)", which ` +
			`no field reads, is not stored where it makes the event exceed 64 KiB, as in line 3`},
		"long field": {"stock: int, title: string", "item,stock,title,note\na,1," + long + ",x\n", "",
			`line 2: the value of "title" makes the event exceed 64 KiB; shorten it, or remove store: all from the event`},
		"several locations": {"stock: int", "Handle,Variant Price,Variant Inventory Tracker,Status\n" +
			"a,1,shopify,active\nb,1,shopify,archived\n", "",
			"a 1; b 0; the file has no quantities, so every published product counts as in stock"},
		"bad Shopify rows": {"stock: int", oldShopify + "a,A,,,,S,,shopify,1,,1,,gone\na,,,,,M,,shopify,1,,1,,\n", "",
			`line 2, column Status: "gone" is not active, draft, archived or unlisted; ` +
				`line 3, column Handle: "a" has no valid row with a title`},
		"blank status": {"stock: int", oldShopify + "a,A,,,,S,,shopify,1,,1,,\n", "",
			"line 2, column Status: the value is missing"},
		"blank Published": {"stock: int", "ID,Type,Published,In stock?,Regular price\n1,simple,,1,5\n", "",
			"line 2, column Published: the value is missing"},
		"blank Published without a status": {"stock: int", "Handle,Title,Published,Variant Inventory Qty\n" +
			"a,A,TRUE,2\na,,,1\nb,B,,2\n", "", "a 3; line 4, column Published: the value is missing; " +
			"the file has no column Status, so drafts may count as published"},
		"no status": {"stock: int", "Handle,Title,Variant Inventory Qty\na,A,2\n", "",
			"a 2; the file has no column Status, so drafts may count as published"},
		"only quantities": {"stock: int", "Handle,Variant Inventory Qty\na,2\n", "", "line 2: the file has only some " +
			"columns of Shopify's export, so it does not say which products are for sale; import the whole export, or a " +
			"table with only the key and the stock of each item"},
		"variant without a SKU": {"stock: int", oldShopify + "a,A,,,,S,a-s,shopify,1,,1,,active\na,,,,,M,,shopify,2,,1,,\n",
			"sku", "a-s 1; - 2; rows without a key describe no x: 1, the first in line 3"},
		"stock of the parent": {"stock: int", "ID,Type,Published,In stock?,Stock,Regular price,Parent\n" +
			"1,variable,1,1,6,,\n2,variation,1,1,parent,9,id:1\n3,variation,1,1,parent,9,id:1\n4,variation,1,1,1,9,id:1\n" +
			"5,variable,1,0,0,,\n6,variation,1,1,parent,9,id:5\n", "", "1 7; 2 6; 3 6; 4 1; 5 0; 6 0" + both},
		"several product types": {"stock: int, category: [string]", "id\tlink\tavailability\tproduct_type\n" +
			"a\tx\tin_stock\tHome > Desks,Food, Drink\n", "", "a 1 [Home Home > Desks Food, Drink]"},
		"WooCommerce": {storeFields, wooCommerce, "", "11 0 10 Wear > Tees id:1; 1 5 12 Wear > Tees id:1; " +
			"2 0 20 Wear id:2; 3 1 5 Home -; 4 0 2 Home -; 5 1 3 Home -; 12 4 12 Wear > Tees id:1; " +
			"13 1 14 Wear > Tees id:1; 14 0 1 Wear > Tees id:1; 21 0 20 Wear id:2" + both},
		"all categories": {"stock: int, category: [string]", wooCommerce[:strings.Index(wooCommerce, "2,variable")], "",
			"11 0 [Wear Wear > Tees Odds, ends]; 1 0 [Wear Wear > Tees Odds, ends]" + both},
		"Google":          {storeFields, googleTSV, "", lamps},
		"Google by group": {"stock: int, price: double", googleTSV, "item_group_id", "a 1 1200; b 1 12"},
		"RSS":             {storeFields, googleRSS, "", lamps},
		"Atom":            {storeFields, googleAtom, "", "b 1 12 Home b"},
		"Google without groups": {"stock: int, parent: string", "id\tlink\tavailability\na\tx\tin_stock\n", "",
			"a 1 -"},
		"Google records without groups": {storeFields, "id,title,price,availability,product_type\na,A,1 EUR,in_stock,Home\n" +
			"b,B,2 EUR,in_stock,\n", "", "a 1 1 Home a; b 1 2 - b"},
		"RSS after a sale": {"stock: int, sale_price: double", googleAtom, "", "b 1 -; no column for the field sale_price, " +
			"so every row would clear it; pass --map sale_price=COLUMN, or --map sale_price= if the file has none"},
		"bad price of a variant": {"stock: int", oldShopify + "a,A,,,,S,,shopify,1,,1,,active\na,,,,,M,,shopify,1,,#REF!,,\n",
			"", `a 1; line 3, column Variant Price: "#REF!" is not a number`},
		"cut RSS": {storeFields, strings.TrimSuffix(googleRSS, "</channel></rss>"), "",
			"the file is truncated or unreadable after line 9: XML syntax error on line 9: unexpected EOF"},
		"unknown availability": {"stock: int", "id,link,availability\na,x,soon\nb,x,\n", "",
			`b -; line 2, column availability: "soon" is not in_stock, out_of_stock, preorder or backorder`},
	} {
		var o tabular.Options
		if c.key != "" {
			o.Map = map[string]string{"item": c.key}
		}
		if got := readCatalog(t, c.fields, c.file, o); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestSalePrices(t *testing.T) {
	const google = "id,item_group_id,availability,price,sale_price,sale_price_effective_date\n" +
		"plain,a,in_stock,30.00 EUR,,\nalways,a,in_stock,200.00 EUR,20.00 EUR,\nzero,b,in_stock,9.00 EUR,0.00 EUR,\n" +
		"on,b,in_stock,50.00 EUR,40.00 EUR,2016-02-24T13:00-0800/2099-02-28T15:30Z\n" +
		"past,b,in_stock,50.00 EUR,1.00 EUR,2016-02-24/2016-02-29\n" +
		"later,b,in_stock,50.00 EUR,2.00 EUR,2099-02-24T13:00+01:00/2099-02-28T15:30+01:00\n"
	const woo = "ID,Type,Published,In stock?,Regular price,Sale price,Date sale price starts," +
		"Date sale price ends,Parent\n1,variable,1,1,,,,,\n2,variation,1,1,30,10,2016-02-24 0:00:00,,id:1\n" +
		"3,variation,1,1,20,5,,2016-02-24 23:59:59,id:1\n"
	today := time.Now().UTC().Add(time.Minute).Format(time.DateOnly)
	for _, c := range []struct {
		fields, file string
		o            tabular.Options
		want         string
	}{
		{want: "plain 1 30; always 1 20; zero 1 9; on 1 40; past 1 50; later 1 50", file: google},
		{want: "a 2 20; b 4 9", file: google, o: tabular.Options{Map: map[string]string{"item": "item_group_id"}}},
		{want: "always 1 200", file: google,
			o: tabular.Options{Map: map[string]string{"price": "price"}, Where: []string{"id=always"}}},
		{want: "on 1 50 40; past 1 50 -", fields: ", sale_price: double", file: google,
			o: tabular.Options{Where: []string{"id=on|past"}}},
		{want: "past 1 1", file: strings.Replace(google, "2016-02-29", today, 1),
			o: tabular.Options{Where: []string{"id=past"}}},
		{want: `line 6, column sale_price_effective_date: "2016-02-24" is not a start and an end`,
			file: strings.Replace(google, "/2016-02-29", "", 1)},
		{want: "1 2 10; 2 1 10; 3 1 20", file: woo},
	} {
		if got := readCatalog(t, "stock: int, price: double"+c.fields, c.file, c.o); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestVariantsOfBadProducts(t *testing.T) {
	const woo = "ID,Type,Published,In stock?,Regular price,Parent\n9,simple,1,1,5,\n2,variation,1,1,5,id:1\n"
	const orphan = `9 1; line 3, column Parent: "id:1" names no valid product of the file`
	const shopify = oldShopify + "a,A,Mill,,,S,,shopify,1,,1,,active\nb,B,Mill,,,S,,shopify,1,,1,,\nb,,,,,M,,,,,1,,\n"
	for name, c := range map[string]struct{ file, where, want string }{
		"bad parent":    {woo + "1,variable,,1,,\n", "ID!=7", orphan + "; line 4, column Published: the value is missing"},
		"absent parent": {woo + "3,variable,1,1,,\n", "ID!=3", orphan},
		"no parents": {woo, "ID!=7",
			"9 1; 2 1; the file does not link variations to their products, so those of drafts count as published"},
		"excluded orphan":  {woo + "3,variable,1,1,,\n", "Type!~variation", "9 1; 3 1"},
		"excluded product": {shopify, "Handle!=b", "a 1"},
		"bad variant of a selected product": {woo + "1,variable,1,1,,\n3,variation,1,1,x,id:1\n", "Type!~variation",
			`9 1; 1 1; line 5, column Regular price: "x" is not a number`},
		"condition on an inherited cell": {shopify, "Vendor=Mill",
			`a 1; line 3, column Status: the value is missing; line 4, column Handle: "b" has no valid row with a title`},
	} {
		got := readCatalog(t, "stock: int", c.file, tabular.Options{Where: []string{c.where}})
		if got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestRepeatedKeysAreReported(t *testing.T) {
	for file, want := range map[string]bool{
		"item,stock\na,1\nb,1\na,0\n":                       true,
		"item,stock\na,1\nb,1\na,1\n":                       false,
		`{"item":"a","stock":1}` + "\n" + `{"item":"a"}`:    true,
		"id,link,availability\na,x,in_stock\na,x,backorder": true,
	} {
		got := readCatalog(t, "stock: int", file, tabular.Options{})
		if strings.Contains(got, `repeated keys, such as "a" in lines`) != want {
			t.Errorf("%q: %s", file, got)
		}
	}
}

func rejectsOf(t *testing.T, file string) string {
	t.Helper()
	fields := []tabular.Field{{Name: "item", Subject: true}}
	table, err := tabular.Open(t.Context(), strings.NewReader(file), fields, tabular.Options{Catalog: true})
	if err != nil {
		t.Fatal(err)
	}
	var rejects tabular.Rejects
	defer rejects.Close()
	for r, err := range table.Rows() {
		if err == nil && r.Err != nil {
			err = rejects.Add(r.Err)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	var out strings.Builder
	if err := rejects.Write(&out, table); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestCorrectedRejectsGiveWholeProducts(t *testing.T) {
	for _, c := range []struct{ file, price, key, where, want string }{
		{oldShopify + shopifyRows, "45.00", "Handle", "Handle!=x", "coat 5 40 Coats coat"},
		{oldShopify + strings.Replace(shopifyRows, "Coats", "+Size", 1), "30.00", "Handle", "Handle!=x",
			"coat 5 40 +Size coat"},
		{wooCommerce, "14,,", "ID", "Type!~variation", "1 5 12 Wear > Tees id:1"},
		{googleRSS, "10.00 USD", "item_group_id", "id!=x", "a 1 1200 Home > Lamps a"},
	} {
		price := strings.TrimRight(c.price, ",")
		rejects := rejectsOf(t, strings.Replace(c.file, c.price, "ASK"+c.price[len(price):], 1))
		for _, file := range []string{rejects, rejectsOf(t, rejects)} {
			o := tabular.Options{Map: map[string]string{"item": c.key}, Where: []string{c.where}}
			got := readCatalog(t, storeFields, strings.ReplaceAll(file, "ASK", price), o)
			if got != c.want {
				t.Errorf("got %s, want %s from\n%s", got, c.want, file)
			}
		}
	}
}

func TestRejectsImplyNoDecimalPoint(t *testing.T) {
	rejects := rejectsOf(t, "Handle;Title;Variant Price;Status\na;A;12,50;active\nb;B;1.200;ASK\n")
	corrected := strings.ReplaceAll(rejects, "ASK", "active")
	for decimal, want := range map[string]string{"": "pass --decimal", "comma": "b 1200"} {
		got := readCatalog(t, "stock: {type: int, from: \"Variant Price\"}", corrected, tabular.Options{Decimal: decimal})
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzFeed(f *testing.F) {
	for _, file := range []string{oldShopify + shopifyRows, wooCommerce, googleTSV, googleRSS, googleAtom} {
		f.Add(file)
	}
	fields := []tabular.Field{{Name: "item", Subject: true}, {Name: "stock", Computed: tabular.FeedStock, Optional: true},
		{Name: "sku", List: true, Optional: true}}
	f.Fuzz(func(t *testing.T, file string) {
		table, err := tabular.Open(t.Context(), strings.NewReader(file), fields, tabular.Options{Catalog: true})
		if err != nil || table.Feed == nil {
			return
		}
		key, stock := table.Columns[0], table.Columns[1]
		line, seen := 0, map[string]bool{}
		for r, err := range table.Rows() {
			if err != nil {
				return
			} else if r.Line <= line {
				t.Fatalf("line %d follows line %d", r.Line, line)
			}
			line = r.Line
			if r.Err != nil {
				continue
			}
			skus, _ := r.Variants(table.Columns[2])
			if slices.Contains(skus, "") {
				t.Fatalf("line %d has the SKUs %q", line, skus)
			}
			if table.IsComputed(stock) && strings.HasPrefix(r.Text(stock), "-") {
				t.Fatalf("line %d has the stock %s", line, r.Text(stock))
			} else if key.Name == table.Feed.Group && seen[r.Text(key)] {
				t.Fatalf("line %d repeats the product %q", line, r.Text(key))
			}
			seen[r.Text(key)] = true
		}
	})
}
