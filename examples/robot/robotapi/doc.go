// Package robotapi has the generated code of robot.capnp, for the robot example.
package robotapi

//go:generate go run ../../../cmd/vatgen robot.capnp
