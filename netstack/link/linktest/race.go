//go:build race

package linktest

// raceEnabled disables allocation tests, because the race detector allocates.
const raceEnabled = true
