//go:build !race

package tlsproxy

const raceEnabled = false
