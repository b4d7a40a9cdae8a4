//go:build recordpings

package liveness

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/quire-log/quire/internal/cluster/fitness"
)

// record prints what the judge is given in one tick. bench/scoreboard makes test data for package fitness of these lines.
func record(local int32, brokers []fitness.Broker) {
	line, err := json.Marshal(struct {
		Local   int32
		Brokers []fitness.Broker
	}{local, brokers})
	if err != nil {
		panic(err)
	}
	fmt.Fprintf(os.Stderr, "pings %s\n", line)
}
