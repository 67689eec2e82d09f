// Package campaignapi has the interfaces of the simulation campaign.
package campaignapi

//go:generate go run ../../../cmd/vatgen campaign.capnp
