//go:build linux

package simulate

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// Random seeds rarely combine a client, a broker and a neighbour that lock a device out. This file therefore runs every
// combination of them, and keeps the results in a file, so that a change of adoption shows as a diff.

var recordsTable = flag.Bool("table.record", false, "make TestTableOfWays store its results")

const (
	tableFile = "testdata/ways.txt"
	// maxLostInARow is the promise of docs/reference/guarantees.md for a lone client that waits for an answer.
	maxLostInARow = 3
)

// A tableClient is a behaviour of the client whose attempts are counted.
type tableClient struct {
	name     string
	firmware firmware
	defect   defect
	// isMeter makes the client connect for each message, and send that together with its login.
	isMeter bool
	// awaitsBanner makes the server speak first, after the TLS handshake.
	awaitsBanner bool
}

var tableClients = []tableClient{
	{name: "ordinary"},
	{name: "pinning", firmware: rejectsAfterHandshake},
	{name: "Java", firmware: closesLikeJava},
	{name: "wrong password", defect: hasWrongPassword},
	{name: "port check", defect: checksPort},
	{name: "pipelined login", isMeter: true},
	{name: "awaits a banner", awaitsBanner: true},
}

// A tableNeighbour is another program on the client's host, which has the same ClientHello.
type tableNeighbour string

const (
	noNeighbour      tableNeighbour = "none"
	healthyNeighbour tableNeighbour = "healthy" // It connects for each message.
	brokenNeighbour  tableNeighbour = "broken"  // It distrusts the broker's CA.
)

// A tableCell is one combination.
type tableCell struct {
	client    tableClient
	refusal   refusal
	neighbour tableNeighbour
	tls       tlsUse
	rtt       time.Duration
	// isBlocked is set if a firewall drops the direct path.
	isBlocked bool
}

func tableCells() (all []tableCell) {
	for _, client := range tableClients {
		for _, refusal := range []refusal{noRefusal, refusesAtOnce, refusesLate, refusesSilently} {
			for _, neighbour := range []tableNeighbour{noNeighbour, healthyNeighbour, brokenNeighbour} {
				for _, use := range []tlsUse{tlsEndsAtSite, tlsPassedThrough} {
					for _, rtt := range []time.Duration{40 * ms, 600 * ms} {
						all = append(all, tableCell{client: client, refusal: refusal, neighbour: neighbour, tls: use, rtt: rtt})
					}
				}
			}
		}
	}
	for _, c := range all {
		if c.mayGuessWrong() {
			c.isBlocked = true
			all = append(all, c)
		}
	}
	return all
}

// mayGuessWrong selects the cells that are repeated with a blocked direct path. They have a program that works in the tunnel
// but may be sent to the direct path, and a link on which it has little time to spare.
func (c tableCell) mayGuessWrong() bool {
	switch {
	case c.refusal != noRefusal, c.rtt < 600*ms:
		return false
	case c.client.defect != "":
		return c.neighbour == healthyNeighbour
	}
	return c.neighbour == brokenNeighbour || c.client.isMeter && c.neighbour == noNeighbour
}

func (c tableCell) broker() string {
	if c.isBlocked {
		return "direct path blocked"
	}
	return string(cmp.Or(c.refusal, "accepts"))
}

// adoptionCase returns the cell's case. Its first device is the client. Its times keep its attempts from beginning or ending
// at the same instant as those of its neighbour, where chance would decide their order.
func (c tableCell) adoptionCase() *adoptionCase {
	client := deviceSpec{Kind: subscribingDevice, Begin: firstSession + 21400*ms, Every: 2 * minute, Timeout: 6 * sec, Retry: 7300 * ms, Keepalive: minute}
	if c.client.isMeter {
		client.Kind, client.Pipelines, client.QoS, client.Every, client.Tries = sleepingDevice, true, 1, minute, 5
	}
	client.Firmware, client.Defect = c.client.firmware, c.client.defect
	if c.isBlocked { // Many clients have this timeout, which a whole head start would exceed.
		client.Timeout = 5 * sec
	}
	devices := []deviceSpec{client}
	switch c.neighbour {
	case healthyNeighbour:
		meter := sleepingMeter
		meter.Every, meter.Timeout = 13*sec, client.Timeout
		devices = append(devices, meter)
	case brokenNeighbour:
		broken := brokenProgram(distrustsBroker)
		broken.Retry = 4700 * ms
		devices = append(devices, broken)
	}
	return &adoptionCase{
		Link: newLink(c.rtt, 1e6), Carriers: []string{"quic"}, Split: true, Metered: true, OneHost: true,
		InspectAfter: 290 * sec, Watch: sec,
		Broker: brokerSpec{TLS: c.tls, RefusesTunnel: c.refusal, DropsDirect: c.isBlocked, SpeaksFirstInTLS: c.client.awaitsBanner}, Devices: devices,
	}
}

const cellColumns = "%-15s | %-20s | %-9s | %-16s | %5v |"

func (c tableCell) String() string {
	return fmt.Sprintf(cellColumns, c.client.name, c.broker(), c.neighbour, c.tls, c.rtt)
}

func (c tableCell) name() string {
	return fmt.Sprintf("%s/%s/%s/%s/%v", c.client.name, c.broker(), c.neighbour, c.tls, c.rtt)
}

// lostAttempts returns how many attempts of a device have failed before the inspection, and the most in a row.
func (t *adoptionTrial) lostAttempts(device int) (total, mostInARow int) {
	inARow := 0
	for _, a := range t.attemptsOf(device) {
		switch {
		case a.began >= t.inspectionTime():
		case a.served != 0:
			inARow = 0
		default:
			total++
			inARow++
			mostInARow = max(mostInARow, inARow)
		}
	}
	return total, mostInARow
}

// finalWay returns the way of a device's last login before the inspection.
func (t *adoptionTrial) finalWay(device int) string {
	way := "never in"
	for _, a := range t.attemptsOf(device) {
		if a.hasWorked() && a.began < t.inspectionTime() {
			way = [...]string{"decrypted", "decrypted", "encrypted", "direct"}[a.way()]
		}
	}
	return way
}

// runCell checks the promises for a cell, and returns its line of the table.
func (s *simulator) runCell(t *testing.T, c tableCell) string {
	run := newAdoptionTrial(t, c.adoptionCase())
	for promise, finding := range s.findingsOf(t, run, run.adoptedPlan()) {
		if promise.check() == "SAFETY" {
			t.Errorf("the promise %s is broken: %s", promise, finding)
		}
	}
	lost, inARow := run.lostAttempts(0)
	if c.neighbour == noNeighbour && c.client.defect == "" && inARow > maxLostInARow {
		t.Errorf("the client has lost %d attempts in a row", inARow)
	}
	result := fmt.Sprintf("%4d | %8d | %-9s", lost, inARow, run.finalWay(0))
	if c.client.defect != "" { // Such a client loses every attempt without sheaf too.
		result = fmt.Sprintf("%4s | %8s | %-9s", "all", "all", run.finalWay(0))
	}
	if c.neighbour == healthyNeighbour {
		lost, _ := run.lostAttempts(1)
		result += fmt.Sprintf(" | %d, %s", lost, run.finalWay(1))
	}
	return strings.TrimSpace(fmt.Sprint(c, " ", result))
}

// Each cell runs for about five minutes, which include a trial of the cheaper way. `make generate WHAT=ways` stores the results.
func TestTableOfWays(t *testing.T) {
	stored, err := os.ReadFile(tableFile)
	must(err)
	s := newSimulator(t)
	table := fmt.Sprintf(cellColumns, "client", "broker", "neighbour", "TLS", "RTT") + " lost | in a row | final way | the healthy neighbour's\n"
	for _, c := range sample(61, tableCells()) {
		t.Run(c.name(), func(t *testing.T) {
			line := s.runCell(t, c) + "\n"
			table += line
			if !*recordsTable && !strings.Contains(string(stored), line) {
				missTarget(t, "the row of %s has become\n%s", tableFile, line)
			}
		})
	}
	if *recordsTable {
		must(os.WriteFile(tableFile, []byte(table), 0o644))
	}
}
