package dialogue

import (
	"testing"
	"testing/synctest"
)

func TestEvidence(t *testing.T) {
	for script, want := range map[string]Evidence{
		"> CONNECT, < CONNACK, > end":                    {SignAccepted, 0},
		"> CONNECT, < CONNACK, > DISCONNECT":             {SignContinued, 0},
		"> GET, < 403, > end":                            {SignRefused, 26},
		"> GET, < 401, > GET":                            {SignContinued, 0},
		"> hello, < alert, > end":                        {SignRefused, 0},
		ended + "> CONNECT, < REFUSAL":                   {SignRefused, 4},
		ended + "> CONNECT, < REFUSAL5":                  {SignRefused, 5},
		ended + "> CONNECT, < end":                       {SignRefused, 0},
		ended + "> CONNECT, > PUBLISH, > end, < end":     {SignUnanswered, 0},
		ended + "> CONNECT, > PUBLISH, > end, < CONNACK": {SignContinued, 0},
		ended + "> POST, > end, < end":                   {SignContinued, 0},
		ended + "> CONNECT, 5s, > end":                   {SignNone, 0},

		"> hello, < flight, > noCertificate, > finished, > data, < short, > end": {SignRefused, 0},

		tls12 + "> data, < alert12, > end":                          {SignRefused, 0},
		tls12 + "> data, < connack12, > alert12, > end":             {SignAnswered, 4},
		tls13 + "> data, < ticket, < connack, < end":                {SignRefused, 4},
		tls13 + "> data, < head, < tail, > end":                     {SignAnswered, 4},
		tls13 + "> data, < connack, < connack, > end":               {SignAnswered, 8},
		tls13 + "> data, < connack, > DISCONNECT5, > end":           {SignAnswered, 4},
		tls13 + "> data, < connack, > ack, > end":                   {SignContinued, 4},
		tls13 + "> data, < longest, > end":                          {SignAnswered, 47},
		tls13 + "> data, < ticket, > end":                           {SignNone, 0},
		tls13 + "> data, < ticket, < short, > end":                  {SignAnswered, 0},
		tls13 + "> data, > short, < short, < end":                   {SignNone, 0},
		java + "> data, < connack, > javaAlert, > javaAlert, > end": {SignAnswered, 4},

		tls13 + "> header, < ticket, > data, < ticket, > closeOK, > end": {SignAnswered, 0},
		tls13 + "> header, < ticket, > data, < ticket, > data, > end":    {SignContinued, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			if _, got := play(t, script); got != want {
				t.Errorf("%s: got %+v, want %+v", script, got, want)
			}
		})
	}
}
