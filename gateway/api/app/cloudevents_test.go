package app_test

import (
	"fmt"
	"testing"
)

func TestCloudEvents(t *testing.T) {
	w := serveShop(t)
	const data = `{"user":"ada","cents":9007199254740993}`
	event := func(source, id, data string) string {
		return fmt.Sprintf(`{"specversion":"1.0","type":"com.example.sale","source":%q,"id":%q,"data":%s}`, source, id, data)
	}
	structured := []string{"Content-Type", "application/cloudevents+json", "Idempotency-Key", "k"}
	batched := []string{"Content-Type", "application/cloudevents-batch+json"}
	binary := []string{"Content-Type", "application/json", "ce-type", "t", "ce-source", "/a", "ce-id", "1"}

	w.expect(sales, event("/a", "1", data), 200, stored(1, 0), structured...)
	w.expect(sales, data, 200, stored(0, 1), append(binary, "ce-specversion", "1.0")...)
	w.expect(sales, "["+event("/a", "1", data)+","+event("/b", "1", data)+","+event("/a", "2", data)+"]",
		200, stored(2, 1), batched...)
	const withID = `{"id":"own","user":"ada"}`
	w.expect(sales, "["+event("/a", "3", withID)+","+event("/a", "4", withID)+"]", 200, stored(1, 1), batched...)
	w.expect(sales, "[]", 200, stored(0, 0), batched...)

	w.expect(sales, event("/a", "1", `{"user":"ada"}`), 409, "ID_CONFLICT", structured...)
	w.expect(sales, event("/a", "5", `{"cents":"x"}`), 400, "events[0].cents", structured...)
	w.expect(sales, "["+event("/a", "5", data)+","+event("/a", "6", "7")+"]", 400, "[1].data", batched...)
	w.expect(sales, data, 400, "specversion", binary...)
	w.expect(users+"/ada?features=sales", "", 200, `{"features":{"sales":4},"version":1}`)
}
