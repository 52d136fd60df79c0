// Package flakes holds the scripts of `make check STEP=flakes`, which looks for tests that fail by chance, and their tests.
package flakes
