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
//
// Apply takes its steps in the order of work.steps. A topic exists before anybody may write to it, since a producer would otherwise
// create it with the defaults. Denials are added before permissions, and removed after them. If a topic's own configs and the defaults
// that it inherits both change, the topic first gets its final values as its own, and loses them again once the defaults have changed.
//
// The defaults of a broker that is down or silent are not known, so I3 does not cover a default that only such a broker has.
//
// A broker never returns a password, so Make logs in as the user to find out whether one has changed.
package plan
