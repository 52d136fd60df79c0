//go:build !race && !slim

package tlsproxy

const raceEnabled = false
