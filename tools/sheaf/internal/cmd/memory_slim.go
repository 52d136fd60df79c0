//go:build slim

package cmd

// mostGarbage is the highest GOGC that the pacer sets: a router is short of memory.
const mostGarbage = 10
