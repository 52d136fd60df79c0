//go:build !slim

package cmd

// mostGarbage is the highest GOGC that the pacer sets: Go's default.
const mostGarbage = 100
