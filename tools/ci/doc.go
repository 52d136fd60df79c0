// Package ci holds the scripts of the Makefile's checks, and their tests. The folders below it hold the checks' programs.
package ci
