//go:build linux

package e2e

import (
	"regexp"
	"testing"
)

// The hub names the topic that a site's client has published, and the client, in both directions.
func TestOperationsExpensiveSite(t *testing.T) {
	hosts := operationsLab(t)
	followSteps(t, hosts, []instruction{{echoMessage + "10.2.0.10", "a client"}})
	out := followSteps(t, hosts, operationSteps(t, "Find out why a site is expensive"))
	for _, want := range []string{
		`sent by topic .*\n +mqtt +\w+ +hello +1 `, `(?s)received by topic .*? PUBLISH +hello +1 `,
		`by device .*\n(.+\n)* +10\.1\.\S+ +\d+( +[1-9][\d.]* k?B){3}`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("no %q in:\n%s", want, out)
		}
	}
}

func TestOperationsBill(t *testing.T) {
	hosts := operationsLab(t)
	followSteps(t, hosts, []instruction{{echoMessage + "10.2.0.10", "a client"}})
	out := followSteps(t, hosts, operationSteps(t, "Track each site's bill"))
	for _, want := range []string{
		`plant-7 +up .* kB .* EUR +- +- +2\.0 GB`, `forecast until \S+-15: not known yet`, `0 matching`,
		`(?m)^"plant-7",up,\S+Z,\d{4}-\d\d-15,[1-9]\d+,[1-9]\d+,-?\d+,\d+,true,2000000000,false,4\.0,0\.\d+,0\.\d+,EUR$`,
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("nothing matches %s in:\n%s", want, out)
		}
	}
}
