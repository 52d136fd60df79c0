package logins

// This file has the states of a conn. Each type describes one part of a connection's life,
// and starts at its zero value.

// A loginState is how far a connection's login has come.
//
//	loginSilent --> loginGreeted --> loginAsked --> loginAccepted <-- loginMissed
//	                                                      ^
//	each of those three --> loginHidden ------------------+
//	                   '--> loginFailed ------------------'
//
// A login may also follow loginSilent, loginHidden or loginFailed, if it is the first that can be read. One that takes
// several steps alternates between loginAsked and loginInvited, and may pass through loginOpened.
type loginState uint8

const (
	loginSilent  loginState = iota // The client has sent nothing.
	loginGreeted                   // The client has begun a TLS handshake.
	loginAsked                     // The client has begun its login, and the server owes an answer.
	loginInvited                   // The server has spoken first, or owes no answer to what the client has sent.
	// The server has opened a WebSocket or a connection of AMQP 1.0. That is an acceptance unless a refusal follows soon.
	loginOpened
	// The login cannot be read, or there is none. Messages in both directions prove its success.
	loginHidden
	loginMissed   // This is like loginHidden, for a connection that was open before its first packet was seen.
	loginFailed   // The login has failed, unless an acceptance still arrives.
	loginAccepted // The broker has let the client in.
)

// awaitsServer reports whether the client has sent something that the server has yet to answer.
func (s loginState) awaitsServer() bool { return s == loginGreeted || s == loginAsked }

// isPending reports whether the login has no result yet.
func (s loginState) isPending() bool { return s == loginSilent || s.awaitsServer() }

// isUnobserved reports whether only later messages can show that the login has succeeded.
func (s loginState) isUnobserved() bool { return s == loginHidden || s == loginMissed }

// A handshakeState is how far an encrypted TLS handshake has come. It applies while the login is hidden.
type handshakeState uint8

const (
	// The server has sent no hello, or has answered the client's second flight.
	handshakeNone         handshakeState = iota
	handshakeAwaitsClient                // The server has begun its first flight.
	handshakeAwaitsServer                // The client has begun its second flight.
	handshakeLeft                        // The client has sent an alert, so a close is not the server's doing.
)

// A waitState says whether the answer to a login is late. It applies while the login awaits the server.
type waitState uint8

const (
	waitInTime  waitState = iota
	waitOverdue           // The client's result has been set to Unanswered.
)

// A readingState says whether a connection's plaintext goes to a reader.
type readingState uint8

const (
	readingOn readingState = iota
	readingDone
)

// A connectState is how much of the client's CONNECT has been read.
type connectState uint8

const (
	connectAwaited connectState = iota // No CONNECT with a protocol level has been seen.
	connectReading                     // The client identifier has yet to arrive.
	connectRead                        // The protocol level is known, and further CONNECTs are ignored.
)

// A serverState is what the server has shown of itself. It never goes back.
type serverState uint8

const (
	serverSilent     serverState = iota // The server has not accepted the TCP connection.
	serverConnected                     // The server has accepted the TCP connection.
	serverRecognised                    // The codec has also taken the server's bytes for MQTT.
)

// An ackState says whether the server's acknowledgements can be matched with the client's requests.
type ackState uint8

const (
	acksFollowed ackState = iota
	acksMissed            // This lasts from a gap in the server's bytes until the server's next answer.
)

// A closeState says which host has ended the connection first.
//
//	stillOpen <--> clientLeaving
//	either    ---> closedByClient
//	either    ---> closedByServer
//	either    ---> dropSuspected --> closedByServer
type closeState uint8

const (
	stillOpen closeState = iota
	// The connection is open, but the client's last bytes were a DISCONNECT, or may have been one.
	clientLeaving
	closedByClient // The client has sent the first FIN or reset.
	closedByServer // The server has sent the first FIN or reset, or a DISCONNECT.
	dropSuspected  // This is like closedByServer, and counts as a drop if the client turns out to be still there.
)

func (s closeState) isOpen() bool { return s == stillOpen || s == clientLeaving }

func (s closeState) isByServer() bool { return s == closedByServer || s == dropSuspected }

// A flowStart says what is known about the beginning of one direction.
type flowStart uint8

const (
	startUnknown flowStart = iota // No packet has been seen.
	startMissed                   // Packets have been seen, but no SYN.
	startAtSYN                    // The SYN has been seen.
)
