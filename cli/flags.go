package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/duration"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

type enumFlag[E ~int32] struct {
	to    *E
	names []string
}

func (f enumFlag[E]) Type() string   { return "name" }
func (f enumFlag[E]) String() string { return EnumText(*f.to, f.names) }
func (f enumFlag[E]) Set(text string) error {
	i := slices.Index(f.names, text)
	if i < 0 {
		return errors.New("want one of " + strings.Join(f.names, ", "))
	}
	*f.to = E(i + 1)
	return nil
}

type durationFlag struct{ to **durationpb.Duration }

func (f durationFlag) Type() string   { return "duration" }
func (f durationFlag) String() string { return OptionalDuration(*f.to) }
func (f durationFlag) Set(text string) error {
	d, err := duration.Parse(text)
	if err != nil || d <= 0 {
		return errors.New("want a positive duration such as 30s, 12h or 7d")
	}
	*f.to = durationpb.New(d)
	return nil
}

// momentLayouts are the forms of a moment beside RFC 3339. They are in UTC, as all output is.
var momentLayouts = []string{time.RFC3339Nano, "2006-01-02", "2006-01-02 15:04", "2006-01-02 15:04:05.999999999",
	"2006-01-02T15:04", "2006-01-02T15:04:05.999999999"}

// ParseMoment reads a point in time as people write it: absolute, or how long before now.
func ParseMoment(text string, now time.Time) (time.Time, error) {
	for _, layout := range momentLayouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UTC(), nil
		}
	}
	if ago, err := duration.Parse(text); err == nil {
		return now.Add(-ago.Abs()).UTC(), nil
	}
	return time.Time{},
		fmt.Errorf("invalid time %q: want 2026-03-01T12:00:00Z, 2026-03-01, or an age such as 10m or 2d", text)
}

// TimeFlag returns the zero time only if the flag was not given.
func TimeFlag(cmd *cobra.Command, name, text string) (time.Time, error) {
	if !cmd.Flags().Changed(name) {
		return time.Time{}, nil
	}
	t, err := ParseMoment(text, time.Now())
	if err != nil {
		return t, Usage(cmd, "--%s: %w", name, err)
	}
	if t.Unix() <= 0 {
		return t, Usage(cmd, "--%s must be after 1970", name)
	}
	return t, nil
}

// ParseStart reads a starting point: beginning, now, a time or an age.
func ParseStart(cmd *cobra.Command, text string) (*messagingv1.Start, error) {
	if text == "now" || text == "beginning" {
		return &messagingv1.Start{Beginning: text == "beginning"}, nil
	}
	at, err := ParseMoment(text, time.Now())
	if err != nil || text == "0" { // an age of 0 means now, but a Kafka user means the beginning
		return nil, Usage(cmd, "invalid starting point %q: "+
			"want beginning, now, a time such as 2026-03-01T12:00:00Z, or an age such as 10m", text)
	}
	return &messagingv1.Start{Time: timestamppb.New(at)}, nil
}

// ChoiceFlag adds a flag that accepts and completes a fixed set of words.
func ChoiceFlag(cmd *cobra.Command, value *string, name, usage string, choices ...string) {
	last := len(choices) - 1
	list := strings.Join(choices[:last], ", ") + " or " + choices[last]
	cmd.Flags().Func(name, usage+": "+list, func(text string) error {
		if *value = strings.ToLower(text); !slices.Contains(choices, *value) {
			return errors.New("want " + list)
		}
		return nil
	})
	CompleteFlag(cmd, name, choices...)
}

// completionsKey names the annotation with the values that a flag offers.
const completionsKey = "granary_completions"

// CompleteFlag offers fixed values for a flag, once [RegisterCompletions] has run.
func CompleteFlag(cmd *cobra.Command, name string, values ...string) {
	flag := cmd.Flag(name)
	if flag.Annotations == nil {
		flag.Annotations = map[string][]string{}
	}
	flag.Annotations[completionsKey] = values
}

// RegisterCompletions passes the values of [CompleteFlag] in a tree to cobra. Call it only to complete a line, because
// cobra then keeps the tree in memory until the process ends.
func RegisterCompletions(cmd *cobra.Command) {
	register := func(flag *pflag.Flag) {
		if values, found := flag.Annotations[completionsKey]; found {
			complete := cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
			_ = cmd.RegisterFlagCompletionFunc(flag.Name, complete) // fails for an inherited flag, which has it already
		}
	}
	cmd.Flags().VisitAll(register)
	cmd.PersistentFlags().VisitAll(register)
	for _, c := range cmd.Commands() {
		RegisterCompletions(c)
	}
}

// EnumFlag sets a protobuf enum whose values, from 1, have these names.
func EnumFlag[E ~int32](to *E, names []string) pflag.Value { return enumFlag[E]{to, names} }

// DurationFlag sets an optional protobuf duration, and accepts days.
func DurationFlag(to **durationpb.Duration) pflag.Value { return durationFlag{to} }

// SubscriptionModes names the values of messagingv1.Mode.
var SubscriptionModes = []string{"failover", "shared", "key-shared"}
