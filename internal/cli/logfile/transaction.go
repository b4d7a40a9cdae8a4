package logfile

import (
	"bytes"
	"fmt"
	"strconv"

	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
)

// NameTransactionStatus replaces the number of a transaction's status in the JSON of v by its name, as Kafka's tools do.
func NameTransactionStatus(json []byte, v kmeta.Value) []byte {
	t, ok := v.(*kmeta.TransactionLogValue)
	if !ok {
		return json
	}
	name := txn.State(t.TransactionStatus).String()
	if _, known := txn.StateNamed(name); !known {
		name = strconv.Itoa(int(t.TransactionStatus))
	}
	const key = `"transactionStatus":` // only numbers come before it
	return bytes.Replace(json, fmt.Appendf(nil, key+"%d", t.TransactionStatus), fmt.Appendf(nil, key+"%q", name), 1)
}
