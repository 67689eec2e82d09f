// Package twoparty validates and opens the listeners of vatwork.Config.TwoParty.
package twoparty
