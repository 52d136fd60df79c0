// Package estimate says what a gateway's traffic would cost without sheaf, or with other settings.
//
// It takes the sizes of the tunnel's packets from the packages that define them. All sizes are in
// bytes, from the IP header on. The package has no goroutine, clock or I/O.
package estimate
