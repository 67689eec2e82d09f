package main

import (
	"regexp"
	"strings"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestRun checks that calls come directly from their callers, and that Bob's Revoke ends those that run. TestRevokeRunning of package vat shows
// that they wait for no timer.
func TestRun(t *testing.T) {
	var out strings.Builder
	run(t.Context(), &out)
	want := regexp.MustCompile(`^carol: a call arrives from alice
alice tries to move the robot: the reference does not allow this call: it was narrowed to other methods
carol: a call arrives from laptop
the running call of alice: the reference was revoked
the running call of laptop: the reference was revoked
both have ended after .*s
bob still moves the robot
$`)
	if t.Log(out.String()); !want.MatchString(out.String()) {
		t.Errorf("want:\n%s", want)
	}
}
