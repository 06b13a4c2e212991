package dataset

import (
	"testing"
	"time"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

func TestLabelOfARowIsMarkedAsImported(t *testing.T) {
	event := Transaction{ID: "1", Account: "a"}.LabelEvent(time.Unix(1, 0))
	label := &accountv1.Labelled{}
	err := label.UnmarshalVT(event.GetProtobuf())
	if err != nil || !label.Imported {
		t.Errorf("got %v, %v", label, err)
	}
}
