package gateway

import (
	"context"

	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (g *Gateway) getTuning(context.Context, *v1.GetTuningRequest) (*v1.GetTuningResponse, error) {
	out := &v1.GetTuningResponse{}
	if g.opts.Cluster == nil {
		return out, nil
	}
	for _, n := range g.opts.Cluster.View().Nodes {
		node := &v1.NodeTuning{Node: n.ID, Name: n.Name}
		if n.Tuning != nil {
			node.State, node.Report = n.Tuning.GetState(), n.Tuning.GetReport()
		} else if n.Load != nil {
			node.State = v1.TuningState_TUNING_STATE_OFF
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out, nil
}
