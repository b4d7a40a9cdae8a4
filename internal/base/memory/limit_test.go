package memory

import "testing"

func TestTheEnvironmentChoosesTheLimit(t *testing.T) {
	for _, c := range []struct {
		goMemLimit, autoMemLimit string
		want                     policy
		invalid                  bool
	}{
		{"", "", policy{true, 0.9}, false},
		{"", "0.5", policy{true, 0.5}, false},
		{"", "off", policy{false, 0.9}, false},
		{"off", "", policy{false, 0.9}, false},
		{"1GiB", "0.5", policy{false, 0.9}, false},
		{"", "50", policy{true, 0.9}, true},
		{"", "NaN", policy{true, 0.9}, true},
	} {
		if got, err := parsePolicy(c.goMemLimit, c.autoMemLimit); got != c.want || (err != nil) != c.invalid {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
}
