// Package userhost provides lab machines on which a test types commands as a user would.
//
// A [Host] has private overlays of /etc, /usr, /var and the repository. The commands of the manual
// can therefore install sheaf and configure a broker without changing the real machine.
package userhost
