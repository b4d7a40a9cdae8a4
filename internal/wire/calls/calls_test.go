package calls

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/testing/must"
)

// keeps I3
func TestBothFormsKeepTheCaller(t *testing.T) {
	ann := &Caller{Principal: auth.Principal{Name: "ann", Groups: "ops"}, Host: netip.MustParseAddr("192.0.2.1")}
	for _, c := range []Call{
		{Service: Console, Method: "POST", URL: "/api/v1/topics?a=b", Body: []byte("\n{\n"), For: ann, Relayed: true, Local: true},
		{Service: Console, Method: "GET", URL: "session", Body: []byte("x"), For: ann},
		{Service: Registry, Method: "DELETE", URL: "/config", Body: []byte("x")},
		{Service: Registry, Method: "DELETE", URL: "/config", Body: []byte("x"), For: ann},
		{Service: Registry, Method: "DELETE", URL: "/config", Body: []byte("x"), For: &Caller{}},
	} {
		former := must.Get(c.formerMessage())
		current := must.Get(decode(must.Get(c.Message()).AppendTo(nil)))
		for _, got := range []Call{current, must.Get(formerDecoders[former.APIKey](former.Body))} {
			if !reflect.DeepEqual(got, c) {
				t.Errorf("%+v comes back as %+v", c, got)
			}
		}
	}
	if _, err := (Call{Service: KafkaAPI, For: ann}).formerMessage(); err == nil {
		t.Error("0.8.0 is sent one of Kafka's requests")
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte("/health?local=true"))
	f.Add([]byte("/console:/a\n{\"Method\":\"PUT\",\"For\":{\"Host\":\"::1\"}}\nbody"))
	f.Fuzz(func(t *testing.T, request []byte) {
		c, err := decode(request)
		if err != nil {
			return
		}
		again, err := decode(must.Get(c.Message()).AppendTo(nil))
		if err != nil || again.Service != c.Service || again.URL != c.URL || string(again.Body) != string(c.Body) ||
			(again.For == nil) != (c.For == nil) {
			t.Errorf("%+v comes back as %+v, %v", c, again, err)
		}
	})
}
