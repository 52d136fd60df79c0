//go:build slim

package demo

// goInstalledDemo finds nothing, because the slim build leaves out the readers of executable files.
func goInstalledDemo(string) (path string, ok bool) { return "", false }
