// Package budget bounds the memory that several users take together.
//
// A user gets more only as long as it has no more than is left for all others. So a single user gets half of a budget at most, n greedy users
// get an equal part each, and a part of that size stays free for the next one. Nobody waits, so users that wait for each other can't block
// each other here.
package budget
