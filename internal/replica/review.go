package replica

// This file turns what a replica sees into the events of completeness.go. Nothing here reads or changes a partition.
// In the tables a dot means either, and the first row that matches decides.

// A standing is what the metadata says of this broker's replica.
type standing struct {
	withOthers bool // it is in the ISR or the ELR, and so is another replica
	leads      bool
	hasLeader  bool
	recordable bool // the metadata can record that it lost records, and there is another replica to elect
	recorded   bool // the metadata has done so
}

// place returns the event for a standing.
//
//	withOthers   leads   hasLeader   recordable   recorded   place
//	yes          .       .           .            .          counted
//	no           yes     .           yes          .          counted
//	no           yes     .           no           .          soleLeader
//	no           no      yes         .            .          following
//	no           no      no          yes          no         candidate
//	no           no      no          .            .          setAside
func (s standing) place() event {
	switch {
	case s.withOthers, s.leads && s.recordable:
		return counted
	case s.leads:
		return soleLeader
	case s.hasLeader:
		return following
	case s.recordable && !s.recorded:
		return candidate
	}
	return setAside
}

// An openedLog is what is known of a log that was just opened.
type openedLog struct {
	shorter     bool // it ends before the log that it replaces
	usedInEpoch bool // that log served in the present leader epoch
	// lostOnDisk means that its files show a loss which no unclean shutdown explains, or a leader epoch that never was.
	lostOnDisk bool
	// recreated means that it is empty, is the first of this process, and has a loss in the metadata. An earlier process may have
	// created it, and crashed before it stored the loss mark. A log with the fsync mark was in sync, and so is not new.
	recreated bool
}

// events returns those of the log.
//
//	shorter   usedInEpoch   lostOnDisk   recreated   events
//	yes       yes           .            .           foundLossInUse
//	yes       no            .            .           foundLoss
//	no        .             yes          .           foundLoss
//	no        .             no           yes         foundLoss
//	no        .             no           no
func (l openedLog) events() []event {
	switch {
	case l.shorter && l.usedInEpoch:
		return []event{foundLossInUse}
	case l.shorter, l.lostOnDisk, l.recreated:
		return []event{foundLoss}
	}
	return nil
}
