package errcode

// These parts of error texts are protocol: nodes and pages, also those of 40003adb, send them without a code, and decide what to
// do by them. Never reword one, and give a new error a Code instead.
const (
	// LimitText precedes the name of a limit. A watch that fails as overloaded with this text is retried.
	LimitText = ": Limits."

	// NotAdmittedText follows "vat ID" in the Abort for a refused peer, which then resends its calls through their vines.
	NotAdmittedText = " is not admitted"

	// NothingPublishedText is part of the refusal of a client that no function of vatwork.PublishFor knows.
	NothingPublishedText = "nothing is published for it"

	// TruncatedText ends a text that was too long to send. CutPrivate looks for an incomplete private part before it.
	TruncatedText = "…"

	// NoSuchObjectText is in the 404 response of a web.Handler. Pages tell it from a proxy's 404, which isn't final.
	NoSuchObjectText = "there is no such object"
)
