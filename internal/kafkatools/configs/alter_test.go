package configs

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParsePairs(t *testing.T) {
	for _, c := range []struct {
		text string
		want map[string]string // nil: refused
	}{
		{"a=1,b=2", map[string]string{"a": "1", "b": "2"}},
		{" a = 1 , b= ", map[string]string{"a": "1", "b": ""}},
		{"a=[x,y],b=[k=v]", map[string]string{"a": "x,y", "b": "k=v"}},
		{"S=[iterations=8192,password=x]", map[string]string{"S": "iterations=8192,password=x"}},
		{"a=1,", map[string]string{"a": "1"}},
		{",", map[string]string{}},
		{"a", nil}, {"", nil}, {"a=b=c", nil}, {"a=x,y", nil},
	} {
		got := map[string]string{}
		err := parsePairs(got, c.text)
		if c.want == nil {
			if err == nil {
				t.Errorf("%q = %v, want a complaint", c.text, got)
			}
			continue
		}
		if diff := cmp.Diff(c.want, got); diff != "" || err != nil {
			t.Errorf("%q: %v (-want +got):\n%s", c.text, err, diff)
		}
	}
}
