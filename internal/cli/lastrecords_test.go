package cli_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestRelativePositionsCountRecords(t *testing.T) {
	var faults quiretest.Faults
	u, address := newUser(t, quiretest.WithTopic("t", 1), quiretest.WithFaults(&faults))
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID("shop"), kgo.DefaultProduceTopic("t")))
	defer cl.Close()
	var committed []string
	random := rand.New(rand.NewPCG(1, 2))
	for i, commits := range []kgo.TransactionEndTry{false, true, true, false, false, true, false} {
		must.Succeed(t, cl.BeginTransaction())
		for j := range 1 + random.IntN(3) {
			value := fmt.Sprint(i, ".", j)
			must.Succeed(t, cl.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
			if commits {
				committed = append(committed, value+"\n")
			}
		}
		must.Succeed(t, cl.EndTransaction(t.Context(), commits))
	}
	must.Succeed(t, cl.BeginTransaction()) // its record follows all earlier markers
	must.Succeed(t, cl.ProduceSync(t.Context(), kgo.StringRecord("open")).FirstErr())

	u.prints("consume t --from -1 --uncommitted", "open\n")
	u.prints("consume t --from -3 --until -1", strings.Join(committed[len(committed)-3:len(committed)-1], ""))
	for n := len(committed) + 1; n > 0; n-- {
		last := committed[max(len(committed)-n, 0):]
		u.prints(fmt.Sprint("consume t -n 1 --from ", -n), last[0])
		u.run(fmt.Sprint("topic trim t --yes --before ", -n), 0, "")
		u.prints(fmt.Sprint("consume t -n ", len(last)), strings.Join(last, ""))
	}

	faults.Inject(quiretest.Fault{API: kmsg.Fetch, Err: kerr.TopicAuthorizationFailed})
	u.run("topic trim t --yes --before -1", 1, "Read on topic t")
}
