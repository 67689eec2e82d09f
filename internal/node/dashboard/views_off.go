//go:build nodashboard

package dashboard

const hasViews = false
