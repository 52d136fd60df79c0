// Package ways keeps each device on the cheapest way to an adopted server that works for it. It has no goroutine, clock
// or I/O. All times must be positive.
//
// The hub has a [Ledger] for each site and server, which chooses where the TLS ends. The site has one for each server,
// which chooses between the tunnel and the direct path. A device is a [Client], which is one program at an address.
// Both ledgers follow four rules:
//
//  1. A connection has worked if the device could use it, which package dialogue determines.
//  2. A device's failures are attributed to a way only if another way works for that device.
//  3. A device on a costlier way tries the cheapest way again from time to time. Such a retry is called a trial.
//  4. Successes on the cheapest way delay a search, which is a pass through the other ways, if it is unlikely to help.
//
// A device has a home, which is the way that it normally takes, and is in one of four states:
//
//	         attempts fail in a row              all other ways fail too
//	settled -----------------------> searching ------------------------> stuck
//	^  |  ^                            |   ^                              | |
//	|  |  '----------------------------'   '------------------------------' |
//	|  |     a way works, and is its home       a failure after a pause     |
//	|  |                                                                    |
//	|  '---> onTrial: after a pause, it tries the cheaper ways again        |
//	|           |                                                           |
//	'-----------'-----------------------------------------------------------'
//	  the trial works or fails                              its home works
//
// A connection can also be diverted from the way that the ledger has chosen, for example by an outage. The device loses no
// attempt in that case, so its home does not change. The connection is reset after a pause.
//
// # Limitations
//
//   - Programs that have the same address and look the same share one record.
//   - Nothing is stored, so a device that cannot use the cheapest way loses some attempts after each restart.
package ways
