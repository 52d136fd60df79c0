// Package ways keeps each device on the cheapest way to an adopted server that is seen to work for it.
// It has no goroutine, clock or I/O. All times must be positive.
//
// The subfolder dialogue determines the outcome of each attempt: whether the device could use its connection.
//
// A [Ledger] chooses between a cheap way and a fallback. The hub has one for each site and server, which chooses
// whether the TLS is decrypted. The site has one for each server, which chooses between the tunnel and the direct path.
// Each has a circuit breaker for every [Client], which is one program at an address:
//
//	           failures reach the limit              the pause ends
//	closed ----------------------------> open -----------------------> half-open
//	 ^  ^                                |  ^                            |   |
//	 |  '--------------------------------'  '----------------------------'   |
//	 |         the fallback fails too           failures reach the limit     |
//	 '-----------------------------------------------------------------------'
//	                              the cheap way works
//
// The burden of proof lies on the cheap way, because a wrong guess may cost saving but never a login. An attempt
// whose outcome is unclear therefore counts against the cheap way, and for the fallback. The time in the state
// half-open is called a trial, and each trial that fails lengthens the next pause.
//
// A fault that is the client's own, such as a wrong password, is excused for a while once it has occurred
// on the fallback too. A broken program would otherwise keep moving the healthy ones that look the same.
// The hub spends one excuse in four on the fallback, for a program that looks the same and needs that way.
//
// A connection can also be diverted from the way that the ledger has chosen, for example by an outage.
// The device loses no attempt in that case, so its breaker keeps its state. The connection is reset after a pause.
//
// An excuse lasts three minutes, which pass on the cheap way. The hub cannot tell a broken program from a second one
// that rejects only a gateway's handshake, and without the excuses on the fallback the second one would stay out.
//
// A device's successive pauses on a costlier way last 3 minutes, 6 minutes, an hour, 8 hours and then a day. If the
// tunnel keeps failing, the pause is an hour or more. If the hub knows why a connection has taken a costlier way, it
// resets the connection only when that reason has ended, for example after a renewal.
//
// # Limitations
//
//   - Programs that have the same address and look the same share one breaker.
//   - If one such program fails on every way, its failures make the gateways conclude that a costlier way does not
//     help. A second program that would work on a costlier way may never connect if its attempts are more than three
//     minutes apart.
//   - If both programs also fail at the same step, the second can take a quarter of an hour or more to reach the
//     encrypted way. It may never connect if it needs the direct path, or if a third program that looks the same keeps
//     logging in.
//   - Only a planned restart passes a ledger on (saved.go). After any other start, a device that cannot use the cheap
//     way loses some attempts.
package ways
