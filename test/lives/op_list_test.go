package lives_test

import (
	"fmt"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (g *generator) editList() {
	tax := 2 + g.IntN(8)
	g.add(fmt.Sprint("set the list's factors to ", tax), func(r *run) {
		if r.app().HasList() {
			r.settle()
			r.model.Tax = tax
			r.loadList()
		}
	})
}

func (r *run) loadNewList() {
	if r.newest > 1 {
		time.Sleep(10 * time.Second) // a backfill that does not wait for the rows ends meanwhile
	}
	r.loadList()
}

func (r *run) loadList() {
	req := &appv1.EditListRequest{App: "a", List: "taxes"}
	for _, town := range towns {
		req.Add = append(req.Add, &appv1.ListRow{Key: town, Json: fmt.Sprintf(`{"factor":%d}`, r.model.Tax)})
	}
	must(r.apps().EditList(r.ctx, req))
}

func (g *generator) block() {
	town := pick(g, towns[:2]...)
	g.add("switch whether "+town+" is blocked", func(r *run) {
		action := appv1.ListAction_LIST_ACTION_BLOCK
		if r.model.Blocked[town] {
			action = appv1.ListAction_LIST_ACTION_UNLIST
		}
		must(r.apps().ChangeLists(r.ctx, &appv1.ChangeListsRequest{App: "a", Name: "town", Keys: []string{town},
			Action: action}))
		r.model.Blocked[town] = !r.model.Blocked[town]
	})
}
