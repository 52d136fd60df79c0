//go:build slim

package cmd

// goInstalledDemo finds nothing, because the slim build leaves out the readers of executable files.
func goInstalledDemo(string) (path string, ok bool) { return "", false }
