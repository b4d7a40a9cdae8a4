package replica

// completeness answers one question: may this replica lack records that the cluster believes it has?
//
// The controller learns of an unclean shutdown from the broker's registration. Of every other loss it learns only when the broker
// assigns the replica to the LOST directory. Until then it could elect the replica, and the others would truncate to its log.
//
// The table shows the transitions of the method next. A dot keeps the state. The last five events are the replica's place
// in the metadata, and one of them ends every sequence of events.
//
//	                  complete     overstated   lost             awaitingLeader   catchingUp
//	foundLoss         lost         .            .                lost             lost
//	foundLossInUse    overstated   .            overstated       overstated       overstated
//	refilled          .            catchingUp   .                .                .
//	newEpoch          .            lost         .                .                .
//	counted           .            .            .                complete         complete
//	candidate         .            .            .                .                .
//	setAside          .            .            awaitingLeader   .                .
//	following         .            .            catchingUp       catchingUp       .
//	soleLeader        .            .            complete         complete         complete
//
// A restart begins in complete. The loss mark is a file beside the log, and makes the start raise foundLoss again.
type completeness uint8

const (
	// complete means that the replica has all that the cluster can believe it has. It may still be behind its leader.
	complete completeness = iota
	// overstated means that the log lost records in the current leader epoch. A fetch or a log report that names the former end
	// may still be on its way, and would put the replica into the ISR (I15).
	overstated
	// lost means that the log lost records, and that the controller could still elect it (I6).
	lost
	// awaitingLeader means that the log lost records, that the controller knows it, and that the partition has no leader (I9).
	awaitingLeader
	// catchingUp means that the log lost records, and has not been in sync since. It may still be in the last ISR, where an election
	// would take it for a witness of what was committed.
	catchingUp
)

// An event is something that changes a replica's completeness.
type event uint8

const (
	foundLoss      event = iota // a log was opened that lacks records which it had
	foundLossInUse              // the same, and the former log was in use in the current leader epoch
	refilled                    // a follower has reached its former end, or its leader's
	newEpoch                    // the leader epoch has changed

	counted    // it leads, or is in the ISR or ELR together with others
	candidate  // there is no leader, and its directory is online, so it can be elected
	setAside   // there is no leader, and its directory is not online, or the metadata cannot record that
	following  // another replica leads, and this one is in neither the ISR nor the ELR
	soleLeader // it leads, and the metadata cannot record a loss, or has no other replica to elect
)

// next returns the state after an event.
func (c completeness) next(e event) completeness {
	switch c {
	case complete:
		switch e {
		case foundLoss:
			return lost
		case foundLossInUse:
			return overstated
		}
	case overstated:
		switch e {
		case refilled:
			return catchingUp
		case newEpoch: // leaders and the controller refuse the messages of an earlier epoch
			return lost
		}
	case lost:
		switch e {
		case foundLossInUse:
			return overstated
		case setAside:
			return awaitingLeader
		case following:
			return catchingUp
		case soleLeader:
			return complete
		}
	case awaitingLeader, catchingUp:
		switch e {
		case foundLoss:
			return lost
		case foundLossInUse:
			return overstated
		case following:
			return catchingUp
		case counted, soleLeader: // it is counted only if it was elected or has caught up
			return complete
		}
	}
	return c
}

// duties are what a replica must do about its completeness.
type duties struct {
	marked    bool // keep the loss mark
	offline   bool // neither lead nor follow
	directory directoryDuty
}

// A directoryDuty says which directory the broker reports for a replica.
type directoryDuty uint8

const (
	reportReal directoryDuty = iota
	reportLost
	reportRealAfterSurvey // only if no other replica has more
)

// duties returns the duties of state c. place is the replica's place in the metadata: one of the last five events.
//
// In the table, M keeps the loss mark, and O keeps the replica offline. The word is the directory that the broker reports.
//
//	             complete   overstated   lost        awaitingLeader   catchingUp
//	counted      real       M,O,lost     M,O,lost    M,real           M,real
//	candidate    real       M,real       M,O,lost    M,real           M,real
//	setAside     real       M,real       M,O,lost    M,afterSurvey    M,real
//	following    real       M,lost       M,O,lost    M,real           M,real
//	soleLeader   real       M,O,lost     M,O,lost    M,real           M,real
func (c completeness) duties(place event) duties {
	switch c {
	case overstated:
		switch place {
		case counted, soleLeader:
			return duties{marked: true, offline: true, directory: reportLost}
		case following:
			return duties{marked: true, directory: reportLost}
		}
		return duties{marked: true} // an election begins a new epoch, in which it is lost and counted
	case lost:
		return duties{marked: true, offline: true, directory: reportLost}
	case awaitingLeader:
		if place == setAside {
			return duties{marked: true, directory: reportRealAfterSurvey}
		}
		return duties{marked: true}
	case catchingUp:
		return duties{marked: true}
	}
	return duties{}
}
