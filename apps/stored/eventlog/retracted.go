package eventlog

import (
	"context"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// DecodeRetraction takes a RetractEvent record. It returns nil unless that has taken effect in an app.
func DecodeRetraction(row *scan.Row, a *pb.App) (*pb.RetractEvent, error) {
	if row.Outcome != scan.Applied || row.Time < a.Created {
		return nil, nil
	}
	e := &pb.RetractEvent{}
	return e, e.UnmarshalVT(row.Data)
}

// Remaining returns Event and Recheck records without the retracted ones, and without the retracted labels of the
// others. It asks only for the rows with some indexes, and modifies none.
func Remaining(ctx context.Context, g *shardcall.Grains, rows []scan.Row, candidates []int) ([]scan.Row, error) {
	if len(candidates) == 0 {
		return rows, nil
	}
	var ids []entities.RecordID
	holders := map[int]*pb.Routing{}
	for _, i := range candidates {
		routing := &pb.Routing{}
		err := routing.UnmarshalVTUnsafe(rows[i].Value)
		if err != nil {
			return nil, err
		}
		id := idOf(&rows[i])
		ids = append(ids, id)
		for label := range routing.RowLabels {
			ids = append(ids, id.RowLabelID(label))
			holders[i] = routing
		}
	}
	retracted, err := entities.Retracted(ctx, g, ids)
	if err != nil || len(retracted) == 0 {
		return rows, err
	}
	kept := make([]scan.Row, 0, len(rows))
	for i, row := range rows {
		if retracted[idOf(&row)] {
			continue
		}
		if routing := holders[i]; routing != nil {
			row.Value = withoutRetractedLabels(routing, idOf(&row), retracted)
		}
		kept = append(kept, row)
	}
	return kept, nil
}

func withoutRetractedLabels(routing *pb.Routing, id entities.RecordID, retracted map[entities.RecordID]bool) []byte {
	var kept []*pb.RowLabel
	for i, label := range routing.RowLabels {
		if !retracted[id.RowLabelID(i)] {
			kept = append(kept, label)
		}
	}
	routing.RowLabels = kept
	value, _ := routing.MarshalVT() // it cannot fail
	return value
}
