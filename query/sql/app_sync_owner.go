package sql

import (
	"context"
	"fmt"
	"strings"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/sqlvalue"
)

// hashedOwner is the form of an owner that a copy must not name. No other owner in a row id has a plain #.
const hashedOwner = "#%016x"

// labelledOwnerColumn lets a copy erase a chargeback with its payment's card, after the cluster has forgotten that
// payment. It returns nothing for a table of other rows.
func (s *Synced) labelledOwnerColumn() []column {
	if s.kind != appplan.EventTable || len(s.event.Gives) == 0 {
		return nil
	}
	return []column{{name: sqlvalue.LabelledOwnerColumn, declared: typeText, slot: len(s.event.Fields), hidden: true}}
}

// addLabelledOwners sets that column in the rows that are stored under the id of the event that they label.
func (s *Synced) addLabelledOwners(ctx context.Context, b batch) error {
	slot, prefix := len(s.event.Fields), s.app.name()+"/"
	var keys []string
	var rows []int
	for i, row := range b.rows {
		b.values[i] = append(b.values[i][:slot:slot], nil)
		if id, found := strings.CutPrefix(string(row.Key), appplan.LabelStore(prefix)); found {
			keys, rows = append(keys, prefix+id), append(rows, i)
		}
	}
	g := s.app.Services.Locate.Grains
	keys, err := entities.FollowAliases(ctx, g, s.app.Active, keys...)
	if err != nil {
		return err
	}
	cases, err := entities.Cases(ctx, g, keys)
	for i, c := range cases {
		if owner := c.GetOpened().GetOwner(); owner != "" {
			b.values[rows[i]][slot] = fmt.Sprintf(hashedOwner, app.KeyHash(owner))
		}
	}
	return err
}
