package errcode

import "strings"

// NotAdmitted returns the text in the Abort for a vat that transport.Config.Admit refuses: see docs/contributing/wire.md.
func NotAdmitted(vat string) string { return "vat " + vat + NotAdmittedText }

// IsNotAdmitted reports whether an Abort's reason means that the peer's Admit refused the vat self. If the Abort is the
// peer's first message, the peer has read only our Hello.
func IsNotAdmitted(reason, self string) bool { return strings.Contains(reason, NotAdmitted(self)) }

// WhyNotAdmitted extracts Admit's reason from the text of a refusal error.
func WhyNotAdmitted(text string) (reason string, isRefusal bool) {
	_, reason, isRefusal = strings.Cut(text, NotAdmittedText+": ")
	return reason, isRefusal
}
