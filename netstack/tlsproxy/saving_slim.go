//go:build slim

package tlsproxy

// The slim build passes no connection to its next process. Conditions name this constant to keep their code out of it.
const savesSessions = false
