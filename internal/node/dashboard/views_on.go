//go:build !nodashboard

package dashboard

// hasViews is false with the build tag nodashboard. Templates look up methods by name, so a program that executes one keeps every
// exported method of every type. Without them, a small service is a quarter smaller.
const hasViews = true
