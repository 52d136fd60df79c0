//go:build slim

package main

// mostGarbage is the highest GOGC that the pacer sets: a router is short of memory.
const mostGarbage = 25

// slim is whether this is the slim build; the linker drops what it guards.
const slim = true
