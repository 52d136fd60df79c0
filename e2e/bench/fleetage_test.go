//go:build linux

package bench

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"golang.org/x/sync/errgroup"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
	"sheaf/internal/testbed/mqttclient"
)

// This file has the part of make bench-fleet in which a fleet ages. A tenth of the sites is switched off, the others get a
// firmware image and requests on numbered topics, and then the tenth returns and gets the same.

const (
	imageSize = 1_500_000
	// agedAtOnce is how many sites get their image or their requests at the same time.
	agedAtOnce = 10
	// A site gets requestBursts bursts of burstSize requests. That exceeds every bound on the counters of topics.
	requestBursts, burstSize = 25, 100
)

// agedSites gives the last tenth of n sites a process of its own.
func agedSites(n int) fleetLoad {
	load := meteredSites
	load.PerProcess = n - n/10
	load.TakesRequests = true
	return load
}

func requestPrefix(device netip.Addr) string { return fmt.Sprintf("rpc/%v/request/", device) }

func responseTopic(request string) string { return strings.Replace(request, "request", "response", 1) }

// responsePacket returns a device's answer to a request, which is the size of its payload.
func responsePacket(request *packets.PublishPacket) []byte {
	return unconfirmedPacket(responseTopic(request.TopicName), []byte(strconv.Itoa(len(request.Payload))))
}

// A requestSeries is some bursts of equal requests, each on a topic of its own.
type requestSeries struct {
	bursts, size int
	payload      []byte
}

// request sends a series to the first device of a site, and checks every answer.
func (h *fleetHub) request(site int, series requestSeries) error {
	c, err := h.Site.LAN.Dial(h.Site.Host4)(h.T.Context(), "tcp", h.args.Broker.String())
	if err != nil {
		return err
	}
	defer c.Close()

	// The reads notice a failed write.
	prefix := requestPrefix(siteLAN(site).Addr().Next())
	replies := bufio.NewReader(c)
	c.SetDeadline(time.Now().Add(lab.HangGuard))
	c.Write(append(mqttclient.ConnectPacket(prefix, true, 0), subscribePacket(responseTopic(prefix)+"#")...))
	if err := mqttclient.Expect[*packets.ConnackPacket](replies); err != nil {
		return err
	}
	if err := mqttclient.Expect[*packets.SubackPacket](replies); err != nil {
		return err
	}

	for burst := range series.bursts {
		topic := func(i int) string { return prefix + strconv.Itoa(burst*series.size+i) }
		var requests []byte
		for i := range series.size {
			requests = append(requests, unconfirmedPacket(topic(i), series.payload)...)
		}
		c.Write(requests)

		for i := range series.size {
			reply, err := packets.ReadPacket(replies)
			p, ok := reply.(*packets.PublishPacket)
			if !ok || p.TopicName != responseTopic(topic(i)) || string(p.Payload) != strconv.Itoa(len(series.payload)) {
				return fmt.Errorf("the answer to %s is %v, %v", topic(i), reply, err)
			}
		}
	}
	return nil
}

// age gives the sites from first to end an image, and then the numbered requests.
func (h *fleetHub) age(first, end int) {
	image := make([]byte, imageSize)
	rand.NewChaCha8([32]byte{}).Read(image)
	call := []byte(`{"method":"getValue","params":null}`)

	for _, series := range []requestSeries{{1, 1, image}, {requestBursts, burstSize, call}} {
		began := time.Now()
		var sites errgroup.Group
		sites.SetLimit(agedAtOnce)
		for site := first; site < end; site++ {
			sites.Go(func() error { return h.request(site, series) })
		}
		h.lab.OrFatal(sites.Wait())
		h.T.Logf("after %.0f s: %+v; resident %d, at most %d", time.Since(began).Seconds(), h.memoryStatus(), h.Memory(), h.peakMemory())
	}
}

// stopLastSites stops the sites of the last process, and waits until the hub has released their memory.
func (h *fleetHub) stopLastSites() {
	last := len(h.sites) - 1
	h.lab.OrFatal(json.NewEncoder(h.sites[last].Stdin).Encode(fleetOrder{Stop: true}))
	h.sites = h.sites[:last]

	// A reservation lasts for a minute. The hub keeps that of a site whose last packet was lost, so no count is certain.
	time.Sleep(75 * time.Second)
}

func (h *fleetHub) memoryStatus() status.Memory {
	var s struct{ Memory status.Memory }
	h.lab.OrFatal(json.Unmarshal([]byte(h.get(":9477/status?limit=1")), &s))
	return s.Memory
}

// bytesPerReading lets the tables warm up, and then returns the link's bytes for each acknowledged reading.
func (b *fleetBench) bytesPerReading() float64 {
	time.Sleep(3 * b.load.Interval)
	bytes := -b.wanBytes()
	first := b.order(fleetOrder{Talking: true})
	time.Sleep(3 * b.load.Interval)
	bytes += b.wanBytes()
	last := b.order(fleetOrder{Talking: true})
	return bytes / float64(last.readings()-first.readings())
}

func (b *fleetBench) statusSeconds() float64 {
	return medianSeconds(func() {
		_, err := b.command("status")
		b.lab.OrFatal(err)
	})
}

// measureAge compares the hub before and after its fleet has aged.
func (b *fleetBench) measureAge() {
	youngBytes := b.bytesPerReading()
	youngStatus := b.statusSeconds()
	b.T.Logf("young: %+v; resident %d", b.memoryStatus(), b.Memory())

	staying := b.load.sitesPerProcess()
	b.stopLastSites()
	b.age(0, staying)
	b.connect(b.size, true)
	b.age(staying, b.size)

	b.record("bytes per reading, young / aged", "", "%.0f / %.0f", youngBytes, b.bytesPerReading())
	agedStatus := b.statusSeconds()
	b.check(agedStatus <= 1.5*youngStatus, "status, young / aged", "1.5 times", "%.2f / %.2f s", youngStatus, agedStatus)

	r := b.order(fleetOrder{Talking: true})
	memory := b.memoryStatus()
	devices := b.size * b.load.Devices
	peak := b.peakMemory()
	b.wantNoneLost(r)
	b.check(memory.Refused == 0, "sites refused", "0", "%d", memory.Refused)
	b.check(r.Split == devices, "connections in split mode", fmt.Sprint(devices), "%d", r.Split)
	b.check(r.Broken == 0, "connections broken", "0", "%d", r.Broken)
	b.record("tables freed or restored, for each site", "", "%.1f times", float64(r.Epochs)/float64(b.size)-1)
	b.check(peak <= packagedMemory, "memory counted / highest resident", "1 GiB", "%.0f / %.0f MB", float64(memory.Used)/1e6, float64(peak)/1e6)
}
