package manage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/client"
)

// A CSVRow is a line of a CSV file. Its cells are trimmed, and empty cells at its end are dropped, since spreadsheets pad rows.
type CSVRow struct {
	Line  int
	Cells []string
}

// ReadCSVRows returns the rows of a CSV text that are not empty.
func ReadCSVRows(text string, separator rune) (rows []CSVRow, _ error) {
	reader := csvfile.NewReader(strings.NewReader(text), csvfile.Dialect{Separator: separator, Quote: '"', RowBytesMax: len(text)})
	for row, err := range reader.All() {
		if err != nil {
			return nil, err
		}
		var cells []string
		for _, cell := range row.Cells {
			cells = append(cells, strings.TrimSpace(cell.Text))
		}
		for len(cells) > 0 && cells[len(cells)-1] == "" {
			cells = cells[:len(cells)-1]
		}
		if len(cells) > 0 {
			rows = append(rows, CSVRow{row.Line, cells})
		}
	}
	return rows, nil
}

// A ResetRow is an offset that a line of a file asks for.
type ResetRow struct {
	client.PartitionOffset
	Line int
}

// ParseResetFile parses the file of `quire group reset`, and returns the rows for one group.
// Unlike kafka-consumer-groups, it does not substitute defaults for missing cells.
func ParseResetFile(text, group string) ([]ResetRow, error) {
	separator, _ := csvfile.FindSeparator(text, csvfile.Dialect{Quote: '"'}) // with the wrong one of two, no row is valid
	rows, err := ReadCSVRows(text, separator)
	if err != nil {
		return nil, err
	}
	columns, rows, err := columnsOf(rows)
	if err != nil {
		return nil, err
	}
	var all []ResetRow
	lines := map[client.TopicPartition]int{}
	for _, row := range rows {
		r, owner, err := parseResetRow(row, columns)
		switch first := lines[r.TopicPartition]; {
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", row.Line, err)
		case owner != "" && owner != group: // the row is for another group
		case first > 0:
			return nil, fmt.Errorf("lines %d and %d both set partition %d of topic %s", first, row.Line, r.Partition, r.Topic)
		default:
			lines[r.TopicPartition] = row.Line
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("no row is for group %s; the columns were read as %s", group, strings.ToUpper(strings.Join(columns, ",")))
	}
	return all, nil
}

// columnsOf returns the names of the columns, and the rows below the header. A header may have further columns, in any order.
// Without a header, the columns are [GROUP,]TOPIC,PARTITION,OFFSET.
func columnsOf(rows []CSVRow) ([]string, []CSVRow, error) {
	for i, row := range rows {
		var names []string
		for _, cell := range row.Cells {
			names = append(names, strings.TrimPrefix(strings.ToLower(cell), "new-"))
		}
		if slices.Contains(names, "topic") && slices.Contains(names, "partition") {
			for _, name := range []string{"group", "topic", "partition", "offset"} {
				at := slices.Index(names, name)
				missing := at < 0 && name != "group"
				repeated := slices.Contains(names[at+1:], name)
				if missing || repeated {
					return nil, nil, fmt.Errorf("line %d: the header needs exactly one column %s", row.Line, strings.ToUpper(name))
				}
			}
			return names, rows[i+1:], nil
		}
		if len(row.Cells) > 2 { // a shorter row may be a title above the header; this one is data
			break
		}
	}
	if len(rows) > 0 && len(rows[0].Cells) == 4 {
		return []string{"group", "topic", "partition", "offset"}, rows, nil
	}
	return []string{"topic", "partition", "offset"}, rows, nil
}

func parseResetRow(row CSVRow, columns []string) (r ResetRow, group string, err error) {
	if len(row.Cells) > len(columns) || len(row.Cells) == 1 {
		return r, "", fmt.Errorf("expected %s, found %q", strings.ToUpper(strings.Join(columns, ",")), row.Cells)
	}
	cells := append(row.Cells, make([]string, len(columns))...)
	for i, name := range columns {
		cell := cells[i]
		if !slices.Contains([]string{"group", "topic", "partition", "offset"}, name) {
			continue
		}
		if cell == "" {
			return r, "", fmt.Errorf("the %s is empty", name)
		}
		var n uint64
		switch name {
		case "group":
			group = cell
		case "topic":
			r.Topic = cell
		case "partition":
			n, err = parseNumberCell(name, cell, 31)
			r.Partition = int32(n)
		case "offset":
			n, err = parseNumberCell(name, cell, 63)
			r.Offset = int64(n)
		}
		if err != nil {
			return r, "", err
		}
	}
	r.Line = row.Line
	return r, group, nil
}

// parseNumberCell parses the cell of the named column as a number without a sign that fits into bits.
func parseNumberCell(name, cell string, bits int) (uint64, error) {
	n, err := strconv.ParseUint(cell, 10, bits)
	if errors.Is(err, strconv.ErrRange) {
		return 0, fmt.Errorf("the %s %s is too large", name, cell)
	}
	if err != nil {
		return 0, fmt.Errorf("the %s %q is not a whole number of digits only", name, cell)
	}
	return n, nil
}

// CheckResetRows returns an error for the first row whose topic or partition the cluster does not have.
func CheckResetRows(ctx context.Context, a *client.Admin, rows []ResetRow) error {
	var topics []string
	for _, r := range rows {
		topics = append(topics, r.Topic)
	}
	slices.Sort(topics)
	resp, err := a.Metadata(ctx, "describeTopics", slices.Compact(topics))
	if err != nil {
		return err
	}
	partitions := map[string]int{}
	for _, t := range resp.Topics {
		if t.ErrorCode == 0 || t.ErrorCode == kerr.UnknownTopicOrPartition.Code || t.ErrorCode == kerr.InvalidTopicException.Code {
			partitions[*t.Topic] = len(t.Partitions)
		}
	}
	for _, r := range rows {
		switch n, known := partitions[r.Topic]; {
		case known && n == 0:
			return fmt.Errorf("line %d: there is no topic %s", r.Line, r.Topic)
		case known && (r.Partition < 0 || int(r.Partition) >= n):
			return fmt.Errorf("line %d: topic %s has no partition %d; its last is %d", r.Line, r.Topic, r.Partition, n-1)
		}
	}
	return nil
}

// OffsetsOfRows returns the offsets of the rows, without their line numbers.
func OffsetsOfRows(rows []ResetRow) (offsets []client.PartitionOffset) {
	for _, r := range rows {
		offsets = append(offsets, r.PartitionOffset)
	}
	return offsets
}
