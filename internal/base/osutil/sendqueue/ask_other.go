//go:build !linux

package sendqueue

func probeOften(int) {}

func ask(int) State { return State{} }
