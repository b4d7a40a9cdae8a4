// Package wireoracle sends the same seeded requests to a cluster of Apache Kafka and to one of Quire, and compares the responses.
// It has only tests, which `make test SUITE=oracle` runs. They start the binary that -tested names, and use none of its protocol code.
//
// Invariants:
//
//	I1. A request is compared only when the effects of earlier ones are complete: markers are written, all brokers know
//	    the leader, and all replicas have the same offsets. The test polls for each, so a slow machine changes no response.
//	I2. An early response proves that a request did not wait. A late one proves nothing, unless it took longWait.
//	I3. Every field is compared, but for error messages and what each cluster chooses freely: ids, ports and the time of day.
//	I4. Each tolerated difference has its reason in known_test.go.
//	I5. A run with CI's number of seeds fails unless each version of each compared request has succeeded.
//	I6. A history begins again only if Kafka's log shows that it has written a marker twice, and only once.
package wireoracle
