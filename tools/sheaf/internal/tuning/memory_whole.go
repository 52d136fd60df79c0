//go:build !slim

package tuning

// mostGarbage is the highest GOGC that the pacer sets: Go's default.
const mostGarbage = 100
