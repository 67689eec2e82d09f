// Package spare keeps the memory of large messages for the next ones. New memory costs more than a copy: Go sets it to zero, and
// collects garbage more often.
//
// The package keeps about as much as was in use at the same time, and no slice of more than 4 MiB. Memory that stays unused for two
// garbage collections is freed. Go runs a collection at least every two minutes, so a program that is idle for four minutes has none
// left.
package spare
