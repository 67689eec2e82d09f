//go:build (amd64 || arm64) && !plainsockets

package turns

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"
)

// These tests are on the real clock, so they wait for events, and the test's timeout catches a lost one.

// A testAlarm reports each ring.
type testAlarm struct {
	*Alarm
	rings chan struct{}
}

// newBusyAlarm returns an alarm whose next use makes it busy.
func newBusyAlarm(t *testing.T, delay time.Duration) testAlarm {
	a := testAlarm{rings: make(chan struct{}, 1000)}
	a.Alarm = NewAlarm(delay, func() { a.rings <- struct{}{} })
	a.allowKernel()
	a.uses, a.usedAt = busyUses, uptime()+time.Hour
	t.Cleanup(a.Close)
	return a
}

func await(is func() bool) {
	for !is() {
		time.Sleep(time.Millisecond)
	}
}

func (a testAlarm) wantMode(t *testing.T, want alarmMode) {
	t.Helper()
	if got := a.mode.Load(); got != want {
		t.Fatalf("the alarm is in mode %d, want %d", got, want)
	}
}

func TestCloseClosesDescriptor(t *testing.T) {
	a := newBusyAlarm(t, time.Hour)
	a.Set()
	a.wantMode(t, onKernel)
	path := fmt.Sprint("/proc/self/fd/", a.kernel.fd)
	const timerfd = "anon_inode:[timerfd]"
	if file, err := os.Readlink(path); file != timerfd {
		t.Skipf("the descriptor is %q: %v", file, err)
	}
	a.Close()
	if file, _ := os.Readlink(path); file == timerfd {
		t.Error("the descriptor is still open")
	}
}

// TestKernelTimerRepeats sets the timer again from its own expiry, and closes it from the last one.
func TestKernelTimerRepeats(t *testing.T) {
	timers, done, left := make(chan *kernelTimer, 1), make(chan struct{}), 100
	timer := newKernelTimer(func() {
		timer := <-timers
		if left--; left == 0 {
			timer.close()
			close(done)
			return
		}
		timers <- timer
		timer.set(time.Nanosecond)
	})
	if timer == nil {
		t.Skip("this process can't have a timerfd")
	}
	timers <- timer
	timer.set(time.Nanosecond)
	<-done
}

// TestIdleAlarmReleasesKernelTimer shows that an idle vat keeps no descriptor, and that its alarm still rings.
func TestIdleAlarmReleasesKernelTimer(t *testing.T) {
	a := newBusyAlarm(t, time.Millisecond)
	for range 2 {
		a.Set()
		<-a.rings
		await(func() bool { return kernelTimers.Load() == 0 })
		a.wantMode(t, mayMove)
	}
}

// TestHurryRingsOnlyLate uses a delay that never passes during the test.
func TestHurryRingsOnlyLate(t *testing.T) {
	a := newBusyAlarm(t, time.Hour)
	a.Set()
	a.wantMode(t, onKernel)
	if a.Hurry(); len(a.rings) != 0 {
		t.Fatal("the alarm has rung at once")
	}
	a.setAt.Add(-int64(61 * time.Minute))
	a.Hurry()
	if a.Hurry(); len(a.rings) != 1 {
		t.Fatalf("the alarm has rung %d times, want once", len(a.rings))
	}
}

func TestClosedAlarmRings(t *testing.T) {
	a := newBusyAlarm(t, 20*time.Millisecond)
	a.Set()
	a.Close()
	<-a.rings
	a.Set()
	<-a.rings
	a.wantMode(t, onTimer)
}

func TestAlarmWithoutDescriptors(t *testing.T) {
	a := newBusyAlarm(t, time.Millisecond)
	time.Sleep(time.Millisecond) // Go's timers need descriptors once, too.
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}); err != nil {
		t.Skip(err)
	}
	defer syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)
	a.Set()
	a.wantMode(t, wasDenied)
	<-a.rings
}

func TestKernelTimersAreBounded(t *testing.T) {
	var alarms []*Alarm
	for range maxKernelTimers + 1 {
		a := NewAlarm(time.Hour, func() {})
		defer a.Close()
		a.allowKernel()
		a.uses = busyUses
		a.Set()
		alarms = append(alarms, a)
	}
	testAlarm{Alarm: alarms[0]}.wantMode(t, onKernel)
	testAlarm{Alarm: alarms[maxKernelTimers]}.wantMode(t, wasDenied)
}

// TestRestCancelsIdleTick shows that a rare read leaves no timer behind, unless a deferred event needs it.
func TestRestCancelsIdleTick(t *testing.T) {
	l := New(Config{Turn: Event.Handle, Collect: func(t Tasks) Tasks { return t }})
	a := newBusyAlarm(t, time.Hour)
	l.alarm = a.Alarm
	for _, hasEvent := range []bool{false, true} {
		if a.Set(); hasEvent {
			l.Defer(Func(func() {}))
		}
		a.wantMode(t, onKernel)
		a.restAt.Store(-int64(2 * time.Hour))
		if l.Rest(); a.isSet.Load() != hasEvent {
			t.Errorf("with a deferred event: %v; the alarm is set: %v", hasEvent, !hasEvent)
		}
	}
}
