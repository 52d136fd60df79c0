package main

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"math"
	"math/rand/v2"
	"time"
)

// batchSize is the length of a generated text message in bytes.
const batchSize = 100_000

// A generator returns the next message of a series, which the caller owns.
type generator func() ([]byte, error)

// A payloadKind is a kind of large message.
type payloadKind struct {
	name string
	// structured is set for JSON, on which sheaf must beat zstd at its best.
	structured bool
	generate   func(*rand.Rand) generator
}

var payloadKinds = []payloadKind{
	{"Batches of vehicle positions, JSON", true, vehiclePositions},
	{"Batches of OPC UA samples, JSON", true, opcUASamples},
	{"A JSON document in which some values change", true, deviceInventory},
	{"Logs", false, accessLog},
	{"JPEG frames of a still scene", false, cameraFrames},
	{"The JSON document in gzip", false, func(r *rand.Rand) generator { return gzipped(deviceInventory(r)) }},
	{"Base64 of random bytes", false, encodedBlobs},
}

// payloadEpoch is the time at which the generated data begin.
var payloadEpoch = time.Date(2026, time.March, 2, 8, 0, 0, 0, time.UTC)

const milliseconds = "2006-01-02T15:04:05.000Z"

// batches returns a generator of messages that consist of lines.
func batches(appendLine func(dst []byte) []byte) generator {
	return func() (b []byte, err error) {
		for len(b) < batchSize {
			b = append(appendLine(b), '\n')
		}
		return b, nil
	}
}

// vehiclePositions has 200 vehicles that report in random order.
func vehiclePositions(r *rand.Rand) generator {
	type vehicle struct {
		route, heading, odometer int
		lat, long, speed         float64
	}
	fleet := make([]vehicle, 200)
	for i := range fleet {
		fleet[i] = vehicle{
			route:   1000 + r.IntN(40),
			heading: r.IntN(360),
			lat:     60.1 + r.Float64()/5,
			long:    24.8 + r.Float64()/3,
		}
	}
	now := payloadEpoch
	return batches(func(dst []byte) []byte {
		i := r.IntN(len(fleet))
		v := &fleet[i]
		now = now.Add(time.Duration(r.IntN(10)) * time.Millisecond)
		v.speed = max(v.speed+r.NormFloat64(), 0)
		v.heading = (v.heading + 355 + r.IntN(11)) % 360
		v.odometer += int(v.speed)
		east, north := math.Sincos(float64(v.heading) * math.Pi / 180)
		v.lat += north * v.speed / 111_000
		v.long += east * v.speed / 55_000
		const format = `{"vehicle":%d,"route":"%d","direction":%d,"time":"%s","speed":%.2f,"heading":%d,"lat":%.6f,"long":%.6f,"odometer":%d,"doors_open":%t}`
		return fmt.Appendf(dst, format, i, v.route, 1+i%2, now.Format(milliseconds),
			v.speed, v.heading, v.lat, v.long, v.odometer, v.speed == 0)
	})
}

// opcUASamples has the noisy measurements of a pump, in the JSON encoding of OPC UA PubSub.
func opcUASamples(r *rand.Rand) generator {
	tags := []string{"Vibration", "Current", "Pressure", "Temperature", "Voltage", "FlowRate"}
	sequence := 0
	return batches(func(dst []byte) []byte {
		sequence++
		now := payloadEpoch.Add(time.Duration(sequence) * time.Second).Format(time.RFC3339)
		dst = fmt.Appendf(dst,
			`{"MessageType":"ua-data","PublisherId":"pump-1","Messages":[{"SequenceNumber":%d,"Payload":{`, sequence)
		for i, tag := range tags {
			value := math.Pow(3, float64(i)) * (1 + r.NormFloat64()/100)
			dst = fmt.Appendf(dst, `"%s":{"Value":%.5g,"SourceTimestamp":"%s"},`, tag, value, now)
		}
		return append(dst[:len(dst)-1], "}}]}"...)
	})
}

// deviceInventory lists the same devices in each message. One device in ten has reported since the last one.
func deviceInventory(r *rand.Rand) generator {
	type device struct {
		serial        uint32
		battery, rssi int
		seen          time.Time
	}
	devices := make([]device, 700)
	now := payloadEpoch
	for i := range devices {
		devices[i] = device{r.Uint32(), 20 + r.IntN(80), -50 - r.IntN(60), now}
	}
	return func() ([]byte, error) {
		b := []byte(`{"devices":[`)
		for i := range devices {
			d := &devices[i]
			if r.IntN(10) == 0 {
				d.rssi += r.IntN(7) - 3
				d.seen = now.Add(time.Duration(r.IntN(60)) * time.Second)
			}
			const format = `{"name":"meter-%d","serial":"%08x","room":"%d.%02d","firmware":"2.4.%d","battery":%d,"rssi":%d,"last_seen":"%s"},`
			b = fmt.Appendf(b, format, i, d.serial, i/100, i%100/4,
				d.serial%3, d.battery, d.rssi, d.seen.Format(time.RFC3339))
		}
		now = now.Add(time.Minute)
		return append(b[:len(b)-1], "]}"...), nil
	}
}

// accessLog has the lines of a server, in which some requests are far more frequent than others.
func accessLog(r *rand.Rand) generator {
	resources := []string{"meters", "alarms", "sites", "reports", "users"}
	popular := rand.NewZipf(r, 1.3, 1, 2000)
	now := payloadEpoch
	return batches(func(dst []byte) []byte {
		now = now.Add(time.Duration(r.ExpFloat64() * float64(50*time.Millisecond)))
		dst = now.AppendFormat(dst, time.Stamp)
		n := popular.Uint64()
		if r.IntN(20) == 0 {
			return fmt.Appendf(dst,
				" gateway api[812]: WARN the cache has no entry for key %d, so the database is asked", n)
		}
		const format = " gateway api[812]: INFO 10.0.%d.%d GET /v1/%s/%d status=200 bytes=%d"
		return fmt.Appendf(dst, format, n%4, n*37%250, resources[n%5], n, 200+n*n%9000)
	})
}

// cameraFrames shows a textured scene in which a few pixels flicker, and through which a small object moves.
func cameraFrames(r *rand.Rand) generator {
	const (
		width      = 640
		height     = 480
		object     = 40
		flickering = 600
	)
	scene := image.NewGray(image.Rect(0, 0, width, height))
	for i := range scene.Pix {
		x, y := float64(i%width), float64(i/width)
		scene.Pix[i] = uint8(128 + 60*math.Sin(x/23)*math.Cos(y/17) + 40*r.Float64())
	}
	left := 0
	return func() ([]byte, error) {
		frame := *scene
		frame.Pix = bytes.Clone(scene.Pix)
		for range flickering {
			frame.Pix[r.IntN(len(frame.Pix))] += 20
		}
		left = (left + object) % width
		for i := range object * object {
			frame.SetGray(left+i%object, height/2+i/object, color.Gray{Y: 20})
		}
		var b bytes.Buffer
		err := jpeg.Encode(&b, &frame, nil)
		return b.Bytes(), err
	}
}

// gzipped compresses each message by itself, as a client would.
func gzipped(next generator) generator {
	return func() ([]byte, error) {
		message, err := next()
		if err != nil {
			return nil, err
		}
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		if _, err := w.Write(message); err != nil {
			return nil, err
		}
		err = w.Close()
		return b.Bytes(), err
	}
}

// encodedBlobs stands for images or archives that are embedded in JSON.
func encodedBlobs(r *rand.Rand) generator {
	return func() ([]byte, error) {
		blob := make([]byte, batchSize/4*3)
		for i := range blob {
			blob[i] = byte(r.Uint32())
		}
		return fmt.Appendf(nil, `{"data":"%s"}`, base64.StdEncoding.EncodeToString(blob)), nil
	}
}
