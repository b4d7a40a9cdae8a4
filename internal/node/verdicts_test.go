package node

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// docs/reference/differences-from-kafka.md lists these.
var (
	readOnlyAtStart = []string{
		"config.providers", "num.recovery.threads.per.data.dir", "sasl.enabled.mechanisms", "sasl.kerberos.principal.to.local.rules",
	}
	checkedLess = []string{"metric.reporters", "listener.name.plaintext.num.network.threads"}
)

func TestDynamicValuesGetKafkasVerdicts(t *testing.T) {
	table := must.Get(os.ReadFile(golden.Root(t, "testdata", "kafka", "verdicts", "dynamic.tsv")))
	rows := strings.Split(strings.TrimSpace(string(table)), "\n")
	values := strings.Split(rows[0], "\t")[3:]
	n := startForConfigs(t)
	for _, row := range rows[1:] {
		cells := strings.Split(row, "\t")
		kind, name, key := kmsg.ConfigResourceType(must.Get(strconv.Atoi(cells[0]))), cells[1], cells[2]
		if kind == resourceTopic {
			name = "orders"
		}
		for i, value := range values {
			code, message := alter(n, kind, name, true, key+"="+value)
			kafkaAccepts, exceptions := cells[3+i] == "yes", checkedLess
			if kafkaAccepts {
				exceptions = readOnlyAtStart
			}
			if (code == 0) != kafkaAccepts && !slices.Contains(exceptions, key) {
				t.Errorf("%s %q: %s=%s: Kafka accepts it: %v; Quire says %q", kind, name, key, value, kafkaAccepts, message)
			}
		}
	}
}
