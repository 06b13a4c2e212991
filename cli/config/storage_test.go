package config

import "testing"

func TestStorageFollowsTheMachine(t *testing.T) {
	for _, test := range []struct {
		cpus      int
		memory    uint64
		set, want Storage
	}{
		{1, 0, Storage{}, Storage{320 << 20, 1}},
		{8, 32 << 30, Storage{}, Storage{2 << 30, 4}},
		{64, 2 << 30, Storage{}, Storage{320 << 20, 8}},
		{8, 32 << 30, Storage{200 << 20, 12}, Storage{200 << 20, 12}},
	} {
		if got := test.set.ForMachine(test.cpus, test.memory); got != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}
