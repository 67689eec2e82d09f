package stop

// A Class says how a stop treats a call.
type Class uint8

const (
	// Work was accepted before the phase Finishing, or was caused by other Work. The stop waits for it. While any remains,
	// the vat serves all local calls and begins new callbacks, because the work may be waiting for them.
	Work Class = iota

	// Incidental calls were accepted later. The stop waits for them, but they don't keep other sources of calls running.
	// Peers may call a method that is declared Incidental in any phase.
	Incidental

	// A Callback is a run of a timer, a monitor, a reminder, a durable message or a Shutdown method, a Do function that isn't
	// Work, or a call that one of these has caused. It is served like Work, but no new callbacks begin for its sake.
	// Otherwise two timers could keep each other going.
	Callback

	// Background calls, such as long polls, don't delay the stop. A method that is declared Background is always served.
	Background
)
