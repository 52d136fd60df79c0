package sites

import (
	"fmt"
	"time"
)

// StoringKeepalive is the MQTT keepalive of the bridge in examples/store-and-forward.conf.
const StoringKeepalive = 30 * time.Second

// Settings are what a site changes after "sheaf init --metered". The zero value changes nothing.
type Settings struct {
	Window    time.Duration // Window is both split.window and split.confirm_window.
	Heartbeat time.Duration
	// Stores makes the devices publish to a broker at the site, whose bridge uses the tunnel.
	Stores bool
}

// A Bill is a site whose month is simulated on several links.
type Bill struct {
	Name, Title string
	Load        Load
	Settings    Settings
	Links       []Condition
}

var (
	perfect = Condition{Name: "perfect", Title: "perfect link"}
	// Cellular is the lossy link of the README.
	Cellular = cellular("loss2", "2 % loss", 0.02, 30*time.Second)
	poor     = cellular("loss4", "4 % loss", 0.04, 30*time.Second)

	usualLinks = []Condition{perfect, Cellular, poor}
	natLinks   = []Condition{cellularNAT(30), cellularNAT(60), cellularNAT(120), cellularNAT(300)}
)

func cellular(name, title string, loss float64, natTimeout time.Duration) Condition {
	return Condition{Name: name, Title: title, NATTimeout: natTimeout, Loss: loss, Jitter: 40 * time.Millisecond}
}

// cellularNAT returns the link Cellular with another NAT timeout.
func cellularNAT(seconds int) Condition {
	return cellular(fmt.Sprint("nat", seconds), fmt.Sprint(seconds, " s NAT"), Cellular.Loss, time.Duration(seconds)*time.Second)
}

var slowSensor = Load{Name: "1x5m", Title: "One sensor, every 5 min, keepalive 60 s", Devices: 1, Interval: 5 * time.Minute, QoS: 1}

// unchanged returns the bill of a load with the settings of "sheaf init --metered".
func unchanged(l Load) Bill { return Bill{Name: l.Name, Title: l.Title, Load: l, Links: usualLinks} }

// Bills lists the sites whose bills the manual shows.
var Bills = []Bill{
	unchanged(LoadNamed("plc")),
	unchanged(LoadNamed("5x10s")),
	unchanged(LoadNamed("1x30s")),
	unchanged(slowSensor),
	unchanged(rareSensor),
	unchanged(LoadNamed("idle30")),
	{
		Name: "windows", Title: "5 sensors, every 10 s, with 4 s windows", Load: LoadNamed("5x10s"),
		Settings: Settings{Window: 4 * time.Second}, Links: usualLinks,
	},
	{
		Name: "stored", Title: "5 sensors, every 10 s, with store and forward", Load: LoadNamed("5x10s"),
		Settings: Settings{Window: 10 * time.Second, Stores: true}, Links: usualLinks,
	},
	{
		Name: "heartbeat", Title: slowSensor.Title + ", with a 15 min heartbeat", Load: slowSensor,
		Settings: Settings{Heartbeat: 15 * time.Minute}, Links: usualLinks,
	},
	{Name: "decade-30s", Title: "A reading every 30 s", Load: LoadNamed("1x30s"), Settings: decade, Links: natLinks},
	{Name: "decade-5m", Title: "A reading every 5 min", Load: slowSensor, Settings: decade, Links: natLinks},
}

// decade is the manual's recipe for a plan of 500 MB in ten years.
var decade = Settings{Window: 5 * time.Minute, Heartbeat: 15 * time.Minute, Stores: true}
