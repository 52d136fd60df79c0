package sites

import "time"

// Settings are what a site changes after "sheaf init --metered". The zero value changes nothing.
type Settings struct {
	Window    time.Duration // Window is both split.window and split.confirm_window.
	Heartbeat time.Duration
}

// A Bill is a site whose month is simulated on several links, with sheaf and without a tunnel.
type Bill struct {
	Name, Title string
	Load        Load
	Settings    Settings
	// Target is the most that sheaf may cost on the link Cellular, in MB a month. Zero means that there is none.
	Target float64
}

// These are the links of the bills.
var (
	Perfect  = Condition{Name: "perfect", Title: "perfect link"}
	Cellular = Condition{Name: "loss2", Title: "2 % loss", NATTimeout: 30 * time.Second, Loss: 0.02, Jitter: 40 * time.Millisecond}
	Poor     = Condition{Name: "loss4", Title: "4 % loss", NATTimeout: 30 * time.Second, Loss: 0.04, Jitter: 40 * time.Millisecond}
)

var slowSensor = Load{Name: "1x5m", Title: "One sensor, every 5 min, keepalive 60 s", Devices: 1, Interval: 5 * time.Minute, QoS: 1}

// Bills lists the sites whose bills the manual shows.
var Bills = []Bill{
	{Name: "5x10s", Title: "5 sensors, every 10 s", Load: LoadNamed("5x10s"), Target: 162},
	{Name: "1x30s", Title: "One sensor, every 30 s", Load: LoadNamed("1x30s"), Target: 16},
	{Name: "1x5m", Title: slowSensor.Title, Load: slowSensor, Target: 8},
	{Name: "1x5m-ka", Title: rareSensor.Title, Load: rareSensor, Target: 5.5},
}
