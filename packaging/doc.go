// Package packaging has no code: it holds what `make packages` makes packages of, the files
// for systemd, OpenWrt, containers and Kubernetes, and the tests that install and run them.
// Those that build anything need root, programs from Debian and E2E=1: `make test-packages`.
// docs/install.md is for who installs.
package packaging
