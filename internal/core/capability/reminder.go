package capability

// ReminderHeader names the metadata that marks the calls of a running reminder. vat.Metadata omits it, so that a program which
// propagates its metadata doesn't mark the calls of other objects.
const ReminderHeader = "vatwork-reminder"

// ReminderMarkKey is the context key for the ReminderHeader of a method's call. Its value is a string.
type ReminderMarkKey struct{}

// OwnReminderMarkKey is a context key that has a value if the ReminderHeader of a method's call belongs to the method's own object.
// Only then does a tail call inherit the header.
type OwnReminderMarkKey struct{}
