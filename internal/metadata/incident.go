package metadata

import "slices"

// An Incident is what an operator sees as one loss. The controller and each replica report their part of an election's loss
// separately, because any controller can store a new loss, and none can merge two.
type Incident struct {
	// StoredLoss is the first report, with the offsets of all. It is acknowledged if all are.
	StoredLoss
	Reports []StoredLoss `json:"reports"`
}

// An incidentKey is equal for the losses of one election in one partition. Its election is 0 for a loss that stands alone.
type incidentKey struct {
	topicID   string
	partition int32
	election  Epoch
}

func (l Loss) incident() incidentKey {
	if l.Cause == LossElection {
		return incidentKey{l.TopicID, l.Partition, l.Epoch}
	}
	return incidentKey{l.TopicID, l.Partition, l.Election}
}

// Incidents groups losses, and keeps their order.
func Incidents(losses []StoredLoss) []Incident {
	all, index := []Incident{}, map[incidentKey]int{}
	for _, l := range losses {
		key := l.incident()
		if i, known := index[key]; known && key.election > 0 {
			all[i].add(l)
			continue
		}
		index[key] = len(all)
		all = append(all, Incident{l, []StoredLoss{l}})
	}
	return all
}

func (in *Incident) add(l StoredLoss) {
	in.Reports = append(in.Reports, l)
	in.Acknowledged = in.Acknowledged && l.Acknowledged
	first := min(in.FirstOffset(), l.FirstOffset())
	switch {
	case l.Certain && in.Certain:
		in.From, in.To = min(in.From, l.From), max(in.To, l.To)
	case l.Certain:
		in.From, in.To, in.Certain = l.From, l.To, true
	case !in.Certain:
		in.From, in.To = first, UnknownOffset
	}
	if in.Certain {
		in.PossibleFrom = &first
	}
}

// HasID reports whether one of the reports has that id.
func (in Incident) HasID(id string) bool {
	return slices.ContainsFunc(in.Reports, func(l StoredLoss) bool { return l.ID == id })
}

// Copies returns the reports of records that were set aside.
func (in Incident) Copies() []StoredLoss {
	return slices.DeleteFunc(slices.Clone(in.Reports), func(l StoredLoss) bool { return l.SetAside.Directory == "" })
}

// ElectionLoss returns the stored loss of the election that dropped a partition's records of a leader epoch, which end at end.
// Of several later elections, it is the one that kept the fewest records.
func (i *Image) ElectionLoss(topicID string, partition int32, epoch Epoch, end Offset) (loss StoredLoss, found bool) {
	for _, l := range i.state.losses {
		isLaterElection := l.Cause == LossElection && l.TopicID == topicID && l.Partition == partition && l.Epoch > epoch
		if isLaterElection && l.FirstOffset() <= end && (!found || l.FirstOffset() <= loss.FirstOffset()) {
			loss, found = l, true
		}
	}
	return loss, found
}
