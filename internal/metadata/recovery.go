package metadata

import "maps"

// A Recovery says how a quorum was rebuilt from one copy of its metadata log.
type Recovery struct {
	// Start is the first offset of the new quorum. It lies far beyond all that the former one can write.
	Start Offset `json:"start"`
	// FromEpoch and FromEnd are where that copy ended.
	FromEpoch Epoch  `json:"from_epoch"`
	FromEnd   Offset `json:"from_end"`
	// Voters are the addresses of the former voters, by node id.
	Voters map[int32]string `json:"voters"`
}

// Recovery returns the cluster's last recovery. It is zero if there was none.
func (i *Image) Recovery() Recovery {
	r := i.state.recovery
	r.Voters = maps.Clone(r.Voters)
	return r
}

// Lost reports whether an offset is of the former quorum, and beyond the copy.
func (r Recovery) Lost(offset Offset) bool { return r.FromEnd <= offset && offset < r.Start }

// Precedes reports whether a log that ends there has records, and all of them are of the former quorum.
func (r Recovery) Precedes(end Offset) bool { return 0 < end && end < r.Start }
