package golden

import (
	"encoding/json"
	"os"
	"testing"
)

// Verdicts say which credentials Kafka accepted.
type Verdicts struct {
	Trusted string // Kafka's truststore or key set
	Cases   []struct {
		Name, Text string
		Accepted   bool
	}
}

// ReadVerdicts reads the verdicts on "certificates" or "tokens". They hold at the time of a testing/synctest bubble.
func ReadVerdicts(t testing.TB, name string) (v Verdicts) {
	t.Helper()
	text, err := os.ReadFile(Root(t, "testdata", "kafka", "verdicts", name+".json"))
	if err == nil {
		err = json.Unmarshal(text, &v)
	}
	if err != nil || len(v.Cases) == 0 {
		t.Fatalf("no verdicts on %s: %v", name, err)
	}
	return v
}
