package rest

import (
	"time"

	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/table"
)

// exportedParts are those of a record that an export as CSV has.
var exportedParts = []string{"partition", "offset", "time", "key", "headers", "transaction", "value"}

// addCells gives each record that is not cut the cells of its row in an export as CSV.
func (c *call) addCells(views []recordView) error {
	var memory int64
	for _, v := range views {
		value := exportedData(v.Value, v.DecodedValue)
		memory += recordCopies*int64(len(v.Key)+len(v.Value)) + max(jsontape.MemoryBytes(value.Bytes), jsontape.MemoryBytes(value.JSON))
	}
	if err := c.reserveAbout(memory); err != nil {
		return err
	}
	var formatter table.Formatter
	for i, v := range views {
		if v.Cut {
			continue
		}
		s := table.Source{
			Partition: v.Partition, Offset: int64(v.Offset), Time: time.UnixMilli(v.Timestamp), Transaction: v.Transaction,
			Key: exportedData(v.Key, v.DecodedKey), Value: exportedData(v.Value, v.DecodedValue),
		}
		for _, h := range v.Headers {
			s.Headers = append(s.Headers, table.Header(h))
		}
		views[i].Cells = formatter.Cells(&s, exportedParts)
	}
	return nil
}

func exportedData(bytes []byte, decoded *decodedView) table.Data {
	d := table.Data{Bytes: bytes}
	if decoded != nil && decoded.JSON != "" {
		d.JSON = []byte(decoded.JSON)
	}
	return d
}
