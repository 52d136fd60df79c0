// Package observe gathers evidence about a gateway's traffic for the status report: totals over time, the busiest
// clients, whether they reach their servers, signs of misconfiguration, and when a peer was last heard.
// Package health draws the conclusions.
//
// Nothing here changes or drops a packet, but package steer reads [Attempts] to learn that an adopted server has failed.
// Every type is bounded in size, usable at its zero value and safe for concurrent use.
// Times of type time.Duration count from the gateway's start.
//
// The subfolders follow single connections:
//
//	logins  follows what brokers answer to logins
//	reply   reads a server's answer to one login, for logins and for adoption
package observe
