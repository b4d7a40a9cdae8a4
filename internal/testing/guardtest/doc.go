// Package guardtest fails a test in which a guard fires that the test did not expect. See docs/decisions/0089.
//
//	I1  a test is judged when it ends, so Expect may come before or after the firing
//	I2  an expectation holds for the nodes of its test, of that test's subtests and of its parents, and never for those of a sibling
//	I3  what fires after the test function has returned is teardown, and is not judged; nor does the teardown explain anything
//	I4  a guard that depends on time fails a test only on a simulated clock, or after JudgeTiming
//	I5  repeated-refusal fails no test: it only prolongs a retriable error, which any new topic or new leader can cause
package guardtest
