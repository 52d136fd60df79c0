package sites

import (
	"fmt"
	"slices"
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
	Length      time.Duration // Length, if set, shortens the simulated day of a busy site.
}

var (
	perfect = Condition{Name: "perfect", Title: "perfect link"}
	// Cellular is the lossy link of the README.
	Cellular = cellular("loss2", "2 % loss", 0.02, 30*time.Second)
	// Poor loses twice as many packets.
	Poor = cellular("loss4", "4 % loss", 0.04, 30*time.Second)

	usualLinks = []Condition{perfect, Cellular}
	allLinks   = []Condition{perfect, Cellular, Poor}
	natLinks   = []Condition{CellularNAT(30), CellularNAT(60), CellularNAT(120), CellularNAT(300)}
)

func cellular(name, title string, loss float64, natTimeout time.Duration) Condition {
	return Condition{Name: name, Title: title, NATTimeout: natTimeout, Loss: loss, Jitter: 40 * time.Millisecond}
}

// CellularNAT returns the link Cellular with another NAT timeout.
func CellularNAT(seconds int) Condition {
	return cellular(fmt.Sprint("nat", seconds), fmt.Sprint(seconds, " s NAT"),
		Cellular.Loss, time.Duration(seconds)*time.Second)
}

var slowSensor = Load{
	Name:     "1x5m",
	Title:    "One sensor, every 5 min, keepalive 60 s",
	Devices:  1,
	Interval: 5 * time.Minute,
	QoS:      1,
}

// unchanged returns the bill of a load with the settings of "sheaf init --metered".
func unchanged(l Load, links []Condition) Bill {
	return Bill{Name: l.Name, Title: l.Title, Load: l, Links: links}
}

// Bills lists the sites whose bills the manual shows.
var Bills = []Bill{
	{Name: "plc", Title: LoadNamed("plc").Title, Load: LoadNamed("plc"), Links: usualLinks, Length: 6 * time.Hour},
	unchanged(LoadNamed("5x10s"), allLinks),
	unchanged(LoadNamed("1x30s"), allLinks),
	unchanged(slowSensor, allLinks),
	unchanged(rareSensor, allLinks),
	unchanged(LoadNamed("idle30"), usualLinks),
	{
		Name: "windows", Title: "5 sensors, every 10 s, with 4 s windows", Load: LoadNamed("5x10s"),
		Settings: Settings{Window: 4 * time.Second}, Links: usualLinks, Length: 6 * time.Hour,
	},
	{
		Name: "stored", Title: "5 sensors, every 10 s, with store and forward", Load: LoadNamed("5x10s"),
		Settings: Settings{Window: 10 * time.Second, Stores: true}, Links: usualLinks, Length: 6 * time.Hour,
	},
	{
		Name: "heartbeat", Title: slowSensor.Title + ", with a 15 min heartbeat", Load: slowSensor,
		Settings: Settings{Heartbeat: 15 * time.Minute}, Links: usualLinks,
	},
	{
		Name: "decade", Title: "The recipe", Load: LoadNamed("1x30s"),
		Settings: Settings{Window: 5 * time.Minute, Heartbeat: 15 * time.Minute, Stores: true}, Links: natLinks,
	},
}

// BillNamed returns one of [Bills]. It panics if there is none of that name.
func BillNamed(name string) Bill {
	return Bills[slices.IndexFunc(Bills, func(b Bill) bool { return b.Name == name })]
}

// On returns the case of the bill's site on a link.
func (b Bill) On(link Condition) Case {
	return Case{Load: b.Load, Condition: link, Settings: b.Settings, Length: b.Length}
}
