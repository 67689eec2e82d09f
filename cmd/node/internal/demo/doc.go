// Package demo plays the three-party handoff among three processes, and checks it.
//
// One process directs, and three players have a vat each: alice, bob and carol. The director gives an order to one player after the
// other, and asks all of them what has happened, until the messages that it waits for have arrived. It removes all files and processes, even when
// it fails or is interrupted.
//
// Messages are printed in causal order, and concurrent ones in the order of the protocol's table, so the same exchange always reads the same.
//
//	director.go   the director, with the script of the scenario
//	player.go     the players
//	table.go      finds the row of the protocol's table for each message
//	explain.go    prints the exchange for readers, in phases, or by actor with a legend
//	report.go     selects the output, and checks that the exchange was right
package demo
