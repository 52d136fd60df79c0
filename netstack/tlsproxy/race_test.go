//go:build race && !slim

package tlsproxy

// raceEnabled disables allocation tests, because sync.Pool drops items at random under the race detector.
const raceEnabled = true
