package main

import (
	"fmt"

	"sheaf/internal/testbed/results"
)

// publishSizes stores the bytes per message of the recorded captures beside a page.
func publishSizes(page string, all []Size) error {
	t := &results.Table{}
	for i := range all {
		columns := []string{"plain", "zstd -3", "zstd -19", "sheaf", "sheaf without set-up"}
		for j, text := range all[i].figures() {
			t.Set(all[i].Name, columns[j], text)
		}
	}
	return t.Publish(page, "captures")
}

// publishFeeds stores the bytes per message of the message logs beside a page.
func publishFeeds(page string, all []Feed) error {
	t := &results.Table{}
	for _, f := range all {
		t.Set(f.Name, "plain", figure(f.Plain))
		t.Set(f.Name, "compressing bridge", figure(f.Bridge))
		t.Set(f.Name, "sheaf", figure(f.Link[0]))
		t.Set(f.Name, "reduction", fmt.Sprintf("%.1f", f.Plain/f.Link[0]))
		t.Set(f.Name, "of which topic and body", figure(f.Bodies))
		for i, w := range feedWindows[1:] {
			t.Set(f.Name, w.String()+" window", figure(f.Link[1+i]))
		}
		t.Set(f.Name, "MB/s", fmt.Sprintf("%.1f", f.Speed))
	}
	return t.Publish(page, "feeds")
}

// publishPayloads stores the sizes of the large messages beside a page.
func publishPayloads(page string, all []Payload) error {
	t := &results.Table{}
	for i := range all {
		for j, text := range all[i].figures() {
			t.Set(all[i].Name, payloadColumns[j], text)
		}
	}
	return t.Publish(page, "payloads")
}
