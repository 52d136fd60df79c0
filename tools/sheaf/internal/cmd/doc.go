// Package cmd implements the small subcommands of sheaf. Each has the files whose names begin with its own, and a
// constructor such as [NewUp]. The larger subcommands have packages in the folders below.
//
// A subcommand here holds little more than its flags and its help. For example, package doctor has the checks of
// "sheaf doctor", package view renders the text of "sheaf status", and "sheaf demo" starts the separate program
// sheaf-demo.
//
// "sheaf up" also adapts the Go runtime to its gateway. memory.go sets the memory limit and paces the garbage
// collector, trim.go returns unused memory, and threads.go chooses the number of threads.
package cmd
