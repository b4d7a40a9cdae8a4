package serve

import (
	"strings"
	"testing"
)

func TestApplyJoin(t *testing.T) {
	for _, c := range []struct{ join, given, want string }{
		{"a:9093,b:9093", "", "roles= listeners=PLAINTEXT://:9092,CONTROLLER://:9093"},
		{"localhost:19093", "", "roles= listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"},
		{"a:9093", "process.roles=broker", "roles=broker listeners=PLAINTEXT://:9092"},
		{"a:9093", "process.roles=controller", "roles=controller listeners=CONTROLLER://:9093"},
		{"a:9093", "listeners=PLAINTEXT://b:1", "roles=broker listeners=PLAINTEXT://b:1"},
		{"localhost:9093", "", "names only this node's own listeners"},
		{"a", "", "expected HOST:PORT"},
		{":9093", "", "expected HOST:PORT"},
		{"a:9093,", "", "expected HOST:PORT"},
		{"http://a:9093", "", "expected HOST:PORT"},
		{"a:9093", "controller.quorum.voters=1@a:9093", "cannot be combined"},
	} {
		values := map[string]string{"log.dirs": t.TempDir()}
		if key, value, ok := strings.Cut(c.given, "="); ok {
			values[key] = value
		}
		if err := applyJoin(values, strings.Split(c.join, ",")); err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: %v", c, err)
			}
		} else if got := "roles=" + values["process.roles"] + " listeners=" + values["listeners"]; got != c.want || values["controller.quorum.bootstrap.servers"] != c.join {
			t.Errorf("%+v: %v", c, values)
		}
	}
}
