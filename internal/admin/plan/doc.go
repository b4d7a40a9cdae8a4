// Package plan compares what is declared with a cluster, says what would change and what follows from that, and makes the changes.
// It is a client that keeps no state, and it also works on Apache Kafka.
//
//	I1  Make changes nothing. It checks the caller's rights, and has the cluster validate each change for which that is possible
//	I2  no topic, subject or user is deleted unless it is declared as absent, and no config that keeps records is reset by its omission
//	I3  after each request of Apply, no topic can lose a record that the plan does not name
//	I4  after each request of Apply, an operation that is allowed before and after the plan is allowed, and one that is denied
//	    before and after it is denied
//	I5  wherever Apply is interrupted, a new plan has the rest. After Apply has succeeded, a new plan is empty at
//	    each broker that answered
//	I6  a plan of files leaves its caller every right that the next plan needs
//	I7  the requests for topics, ACLs, quotas and groups are batches. Only subjects, passwords and brokers take requests of their own
//	I8  no plan and no error contains a password
//	I9  the ID of a Preview confirms a later one only if that makes the same changes to the same topics, and its harm is within the limits
//	I10 the work of clients never makes a confirmation impossible, and lower amounts than were shown need no second one
//
// Apply takes its steps in the order of work.steps. A topic exists before anybody may write to it, since a producer would otherwise
// create it with the defaults. Denials are added before permissions, and removed after them. If a topic's own configs and the defaults
// that it inherits both change, the topic first gets its final values as its own, and loses them again once the defaults have changed.
//
// The defaults of a broker that is down or silent are not known. The plan assumes the worst of them, and has a Deletion if they
// then delete records. Kafka lists a fenced broker only since 4.0.
//
// Every change that deletes or moves something is confirmed in one way, by the commands and by the console: its planner returns a
// Preview, the person confirms that, and the change is planned again and made only if Preview.Check accepts the first ID. Besides
// Make, the planners are MakeTrim, MakeReset, GroupDeletion, SchemaDeletion, Redrive and Operation.
//
// A broker never returns a password, so Make logs in as the user to find out whether one has changed.
package plan
