package manage

import "github.com/quire-log/quire/internal/client"

// A ResetKind says how the new offsets of a group are found.
type ResetKind int

const (
	ResetToEarliest ResetKind = iota
	ResetToLatest
	ResetToTime    // the first record at or after Value, in milliseconds since 1970
	ResetToOffset  // Value itself
	ResetShift     // the committed offset plus Value
	ResetToCurrent // the committed offset, or the latest if there is none
)

// A Reset says where a group's offsets go.
type Reset struct {
	Kind  ResetKind
	Value int64
}

// A ResetPlanner finds the new offsets of a group, for Kafka's tools, quire group reset and the console. It changes nothing.
type ResetPlanner struct {
	// ListOffsets works like client.Admin.ListOffsets. Any error ends the plan, so that a reset never covers only some partitions.
	ListOffsets func(partitions []client.TopicPartition, timestamp int64) (map[client.TopicPartition]int64, error)
	// NoRecord, if not nil, is called for a partition that is reset to its end because no record is recent enough.
	NoRecord func(client.TopicPartition)
	// Clamped, if not nil, is called for a wanted offset that is outside the log, with the nearest offset inside it.
	Clamped func(wanted client.PartitionOffset, nearest int64)
}

// Plan returns a new offset for each partition. committed has the group's offsets; a negative offset means that it has none.
func (p ResetPlanner) Plan(
	reset Reset, partitions []client.TopicPartition, committed []client.CommittedOffset,
) ([]client.PartitionOffset, error) {
	current := make(map[client.TopicPartition]int64, len(committed))
	for _, c := range committed {
		current[c.TopicPartition] = c.Offset
	}
	switch reset.Kind {
	case ResetToEarliest:
		return p.atTime(partitions, client.OffsetSpecs["earliest"])
	case ResetToLatest:
		return p.atTime(partitions, client.OffsetSpecs["latest"])
	case ResetToTime:
		return p.atTime(partitions, reset.Value)
	case ResetToCurrent:
		return p.atCurrent(partitions, current)
	}
	rows := make([]client.PartitionOffset, len(partitions))
	for i, partition := range partitions {
		rows[i] = client.PartitionOffset{TopicPartition: partition, Offset: reset.Value}
		if reset.Kind == ResetShift {
			offset, ok := current[partition]
			if !ok {
				return nil, client.NewError(client.ErrArgument,
					"Cannot shift offset for partition %s since there is no current committed offset", partition)
			}
			rows[i].Offset += offset
		}
	}
	return p.Clamp(rows)
}

// atCurrent returns the committed offsets, followed by the end offsets of the partitions that have no committed offset.
func (p ResetPlanner) atCurrent(
	partitions []client.TopicPartition, current map[client.TopicPartition]int64,
) ([]client.PartitionOffset, error) {
	var rows []client.PartitionOffset
	var uncommitted []client.TopicPartition
	for _, partition := range partitions {
		if offset, ok := current[partition]; ok && offset >= 0 {
			rows = append(rows, client.PartitionOffset{TopicPartition: partition, Offset: offset})
		} else {
			uncommitted = append(uncommitted, partition)
		}
	}
	ends, err := p.atTime(uncommitted, client.OffsetSpecs["latest"])
	if err != nil {
		return nil, err
	}
	return append(rows, ends...), nil
}

// atTime returns the offset of each partition's first record at or after a timestamp, or its end if there is no such record.
func (p ResetPlanner) atTime(partitions []client.TopicPartition, timestamp int64) ([]client.PartitionOffset, error) {
	found, err := p.ListOffsets(partitions, timestamp)
	if err != nil {
		return nil, err
	}
	var withoutRecord []client.TopicPartition
	for _, partition := range partitions {
		if found[partition] < 0 {
			withoutRecord = append(withoutRecord, partition)
		}
	}
	ends, err := p.ListOffsets(withoutRecord, client.OffsetSpecs["latest"])
	if err != nil {
		return nil, err
	}
	rows := make([]client.PartitionOffset, len(partitions))
	for i, partition := range partitions {
		rows[i] = client.PartitionOffset{TopicPartition: partition, Offset: found[partition]}
		if end, ok := ends[partition]; ok {
			rows[i].Offset = end
			if p.NoRecord != nil {
				p.NoRecord(partition)
			}
		}
	}
	return rows, nil
}

// Clamp moves each offset that is outside of its log to the log's start or end. It changes rows in place.
func (p ResetPlanner) Clamp(rows []client.PartitionOffset) ([]client.PartitionOffset, error) {
	partitions := make([]client.TopicPartition, len(rows))
	for i, r := range rows {
		partitions[i] = r.TopicPartition
	}
	starts, err := p.ListOffsets(partitions, client.OffsetSpecs["earliest"])
	if err != nil {
		return nil, err
	}
	ends, err := p.ListOffsets(partitions, client.OffsetSpecs["latest"])
	if err != nil {
		return nil, err
	}
	for i, wanted := range rows {
		nearest := min(max(wanted.Offset, starts[wanted.TopicPartition]), ends[wanted.TopicPartition])
		if nearest != wanted.Offset && p.Clamped != nil {
			p.Clamped(wanted, nearest)
		}
		rows[i].Offset = nearest
	}
	return rows, nil
}
