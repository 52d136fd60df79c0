// Package observe groups the packages that gather evidence about the traffic, and change none of it.
// The packages in health draw the conclusions.
//
//	monitor    counts totals and clients, and records whether clients reach their servers
//	conntrack  tracks the TCP connections in packet mode, and the flows that this end has opened
//	logins     follows what brokers answer to logins
//	reply      reads a server's answer to one login, for logins and for adoption
//	advice     estimates what other settings would save
//	probe      makes test connections to a server
package observe
