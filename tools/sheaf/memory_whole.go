//go:build !slim

package main

// mostGarbage is the highest GOGC that the pacer sets: Go's default.
const mostGarbage = 100

// slim is whether this is the slim build; the linker drops what it guards.
const slim = false
