// Package policy decides which calls of local code a stopping vat serves. Package session decides for the calls of peers.
//
// The rule is that code which the stop waits for is served. Any other code is served while some of that is running, because
// it may be waiting for the call. stop.Class says which code the stop waits for.
//
// [Admit] is a pure function. testdata/verdicts.txt lists its verdicts, and a test compares the two for all inputs.
package policy
