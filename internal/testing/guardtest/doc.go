// Package guardtest fails a test in which a guard fires that the test did not expect. See docs/decisions/0089.
//
//	I1  a test is judged when it ends, so Expect may come before or after the firing
//	I2  an expectation holds for the nodes of its test, of that test's subtests and of its parents, and never for those of a sibling
//	I3  what fires after the test function has returned is teardown, and is not judged; nor does the teardown explain anything
//	I4  on the real clock, the guards that a pause can trigger are excused if the test has measured a stall of its machine;
//	    on a simulated clock, nothing is excused
//	I5  repeated-refusal fails no test: it only prolongs a retriable error, which any new topic or new leader can cause
package guardtest
