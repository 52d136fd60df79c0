// Package restart passes the connections that end in a gateway on to the gateway's next process. The hosts see a pause,
// and a peer sees a new epoch of the same session. Package [carryover] has the state.
//
// The old process takes these steps of a [Departure], after it has stopped taking new connections:
//
//  1. It waits for the handshakes that are under way.
//  2. It sends the held messages. It closes the connections that cannot be saved as any stop does, after their bytes.
//  3. It freezes the other relays, and waits until they are at rest. The stacks still acknowledge the hosts' bytes.
//     A split connection that has broken since step 1 is delivered and closed now.
//  4. The gateway closes the tunnel, so that the streams no longer change.
//  5. It freezes the stacks, and the gateway stops reading its port. The hosts repeat what is dropped from here on.
//  6. It saves the relays and the sessions, and releases the relays. No host notices the rest of the stop.
//
// From step 1 on, a peer's new streams wait for the new process, which connects them to their servers.
//
// The new process calls [Resume] before it reads a packet. That rebuilds the ends of each relay, and offers the relay
// to the part that owned it. A relay that the new configuration does not permit is reset at both its hosts.
//
// # Limitations
//
//   - A connection cannot be saved during its handshakes with the gateway, or if one of its ends is a socket of a
//     network that the program has supplied, or of vsock. The same holds for a TLS session whose cipher is no AEAD.
//   - A connection that the gateway decrypts with its key log is closed, because the lanes' keys are not saved.
//   - If the tunnel is down, a client in packet mode learns of such an end only when it next sends.
//   - A connection that breaks in the milliseconds before step 3 is reset without its last bytes.
//   - A host's segments that have arrived out of order are dropped, and its TCP repeats them.
//   - Datagrams of UDP and the connection of a bridge are not carried over.
package restart
