// Package flakes holds the scripts of `make flakes`, which looks for tests that fail by chance, and their tests.
package flakes
