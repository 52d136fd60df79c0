// Package repotest checks the repository as a whole: the imports between packages, the public API, the
// manual with its figures, and the third-party notices. It consists of tests.
package repotest
