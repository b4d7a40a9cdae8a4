package erase

import (
	"cmp"
	"fmt"
	"io"
	"strconv"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/erase/eraseclient"
)

const unreachable = `Not reached by an erasure:
  Backups. A restore into this cluster leaves the records out, and so does any restore after the next quire backup create.
  Snapshots of disks, and blocks that the file system has freed.
  The disks of nodes that are no longer brokers. A decommissioned broker removes its replicas only if it runs.
  What consumers have copied, also into other topics. A running quire mirror erases the keys in its target.
  Tables, until quire table run has applied the request. While it runs, it does so within a minute.
`

func printReport(out io.Writer, r *eraseclient.Report) {
	var rows [][]string
	left := 0
	for _, c := range r.Copies {
		partition, broker, result := "-", "-", "erased"
		if c.Partition != nil {
			partition = strconv.Itoa(int(*c.Partition))
		}
		if c.Broker >= 0 {
			broker = strconv.Itoa(int(c.Broker))
		}
		if !c.Clean() {
			left, result = left+1, cmp.Or(c.Problem, "records are left")
		}
		rows = append(rows, []string{partition, broker, c.Place, command.Cell(c.Records), result})
	}
	if len(rows) > 0 {
		command.WriteTable(out, []string{"PARTITION", "BROKER", "PLACE", "RECORDS LEFT", "RESULT"}, rows)
	}
	switch topic := command.Printable(r.Topic); {
	case !r.Erased:
		fmt.Fprintf(out, "Not finished: %d of %d places may still have records. The brokers go on by themselves. Check with: quire erase status --topic %s\n", left, len(rows), topic)
	case r.Replaced:
		fmt.Fprintf(out, "An earlier topic %s was deleted, and no broker has a copy. These requests do not scan the topic that has the name now: erase again for a report on it.\n", topic)
	case r.Found != nil && *r.Found == 0:
		fmt.Fprintf(out, "No copy is left in topic %s, but none was found before either. If you expected records, check the keys and --key-format.\n", topic)
	case r.Deleted:
		fmt.Fprintf(out, "Topic %s was deleted, and no broker has a copy. Its requests still apply to restores.\n", topic)
	case len(r.Unreached) > 0:
		fmt.Fprintf(out, "No copy is left in topic %s. That covers only this cluster.\n", topic)
	default:
		fmt.Fprintf(out, "No copy is left in topic %s.\n", topic)
	}
	if len(r.Unreached) > 0 {
		fmt.Fprintf(out, "Copies of topic %s that are out of reach:\n", command.Printable(r.Topic))
	}
	for _, text := range r.Unreached {
		fmt.Fprintln(out, "  "+command.Printable(text))
	}
}
