//go:build !slim

package tlsproxy

// savesSessions makes a [Conn] follow its secrets and counters.
const savesSessions = true
