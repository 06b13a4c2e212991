package node

import (
	"fmt"
	"regexp"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestPanicIsPlacedInReplyAndLog(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		type text = *wrapperspb.StringValue
		kinds, err := grains.NewCatalog(grains.Kind[text]{Name: "note", Version: 1, Handlers: grains.Handlers[text]{
			grains.On(func(*grains.Turn, text, text) error { panic("in a turn") }),
			grains.Query(func(*grains.View, text, *wrapperspb.BoolValue) (text, error) { panic("in a query") }),
		}}.MustDefine())
		if err != nil {
			t.Fatal(err)
		}
		c := &notes{three: newThree(t, 1, 1)}
		c.change = func(_ int, o *ProcessOptions) { o.Catalog, o.Cluster = kinds, ClusterOptions{} }
		log := c.logged(0)
		c.start(0)

		for where, call := range map[string]func(grpc.ClientConnInterface) error{
			"in a turn": func(conn grpc.ClientConnInterface) error {
				_, err := client.Ask(t.Context(), conn, "note/1", wrapperspb.String("x"), nil)
				return err
			},
			"in a query": func(conn grpc.ClientConnInterface) error {
				_, err := client.Query(t.Context(), conn, "note/1", wrapperspb.Bool(true), &wrapperspb.StringValue{})
				return err
			},
		} {
			var failure error
			c.call(0, func(conn grpc.ClientConnInterface) error {
				failure = call(conn)
				if status.Code(failure) == codes.Internal {
					return nil
				}
				return failure
			})
			if !regexp.MustCompile(`panic_test.go:\d+: the handler panicked: ` + where).MatchString(fmt.Sprint(failure)) {
				t.Errorf("the caller got %v", failure)
			}
			stack := regexp.MustCompile(where + `" stack=.*/panic_test.go:\d+`)
			testkit.Eventually(t, "the log has the stack "+where, func() bool { return stack.MatchString(log.String()) })
		}
	})
}
