// Package collected tests that forced garbage collections release forgotten references. It counts the collections of the
// whole process, so it shares no binary with other tests.
package collected
