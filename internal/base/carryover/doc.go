// Package carryover has the state with which a gateway's next process continues the connections that end in the gateway.
// All that crosses a restart is declared here, so this package is also the definition of the stored format.
//
//	State                       state.go
//	  Peer                      peer.go   split mode with one other gateway
//	    Link                    link.go   its session, whose times are those of moment.go
//	      Stream                          a stream's positions and bytes
//	        Place                         its order among the connections of its client
//	        Core                core.go   its connection's phase, MQTT's keepalive, and what decides a message's wait
//	          Beats             beats.go  the keepalives of the other protocols
//	      Tally              estimate.go  what the session would have cost without sheaf
//	  Relay                     relay.go  two ends, between which the gateway copies bytes
//	    End                               a connection of a stack, a socket of the kernel, or a stream
//	      TCP                   tcp.go    the sequence numbers and options of a stack's connection
//	      TLS                   tls.go    the secrets and counters of a session that the gateway terminates
//	  Site                      site.go   what a site has learnt about its devices' paths, and each relay's Race
//	  Grant                     hub.go    the same for the ways at a hub, and each relay's HubWay
//	  Login                    logins.go  a client that doctor counts
//
// Each layer of a relay saves itself as a [Part]. Package engine/restart takes the steps of a restart.
//
// The format is JSON with the names of the Go fields. A release reads the state of the one before it, so a field may be
// added only if its zero value is right for an older state. Any other change needs a new [Version].
//
// A state holds session keys. It must stay in memory, and be used at most once, because a second use repeats nonces.
package carryover
