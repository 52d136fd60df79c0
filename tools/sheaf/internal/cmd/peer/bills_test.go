package peer

import (
	"encoding/json"
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/clitest"
)

const billedList = `{"at":"2030-06-20T12:00:00Z","states":{"up":1,"removed":1},"matched":2,"peers":[
{"name":"=A1\n","state":"up","heard":"2030-06-20T13:59:00+02:00",
 "bill":{"month":"2030-06-15","bytes_link":2000000,"bytes_plain":500000,"bytes_saved":-1500000,"forecast_bytes":9000000,"forecast_early":true,
  "bytes_per_30_days":8600000,"currency":"EUR","price_per_gb":4,"budget_bytes":5000000,"cost":0.008,"forecast_cost":0.036,"over_budget":true},
 "previous_bill":{"month":"2030-05-15","bytes_link":7,"forecast_bytes":7}},
{"name":"old","state":"removed","bill":{"month":"2030-06-15"}}],
"bills":{"current":{"month":"2030-06-15","start":"2030-06-15T00:00:00Z","end":"2030-07-15T00:00:00Z","since":"2030-06-20T09:30:00Z",
  "bytes_link":2000000,"bytes_saved":-1500000,"bytes_saved_total":-1600000,"forecast_bytes":9000000,"forecast_early":true,"over_budget":1,
  "costs":[{"currency":"EUR","cost":0.008,"forecast_cost":0.036}]},
 "previous":{"month":"2030-05-15","end":"2030-06-15T00:00:00Z","bytes_link":7}}}`

func TestBillOutputs(t *testing.T) {
	var list status.PeerList
	if err := json.Unmarshal([]byte(billedList), &list); err != nil {
		t.Fatal(err)
	}
	for previous, want := range map[bool][]string{
		false: {
			`=A1\x0a up 1 min 0 s ago 2.0 MB -1.5 MB 0.0080 EUR 8.6 MB* 9.0 MB* 5.0 MB forecast over budget old removed never 0 B 0 B - - 0 B - 2 peers: 1 up, 1 removed`,
			"all peers: 2.0 MB, 0.0080 EUR; saved -1.6 MB; counted since 2030-06-20 09:30 UTC",
			"forecast until 2030-07-15: 9.0 MB, 0.036 EUR (early estimate); 1 peer with a forecast over budget * marks",
			`currency "'=A1\x0a",up,2030-06-20T11:59:00Z,2030-06-15,2000000,500000,-1500000,9000000,true,5000000,true,4.0,0.008,0.036,EUR`,
			`"old",removed,,2030-06-15,0,0,0,0,false,,false,,,,`,
		},
		true: {"ago 7 B 0 B - - - - old", "month 2030-05-15, all peers: 7 B; saved 0 B peer,", "Z,2030-05-15,7,0,0,7,false,,false,,,,"},
	} {
		var out strings.Builder
		writeBills(&out, &list, &status.PeerQuery{Previous: previous}, advice.Shell{})
		writeCSV(&out, &list, &status.PeerQuery{Previous: previous})
		for _, part := range want {
			if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), part) {
				t.Errorf("%s is missing from:\n%s", part, &out)
			}
		}
	}
}

func TestOnlyAnExceededBudgetIsCalledOver(t *testing.T) {
	var list status.PeerList
	clitest.Must(t, json.Unmarshal([]byte(billedList), &list))
	for used, want := range map[uint64]string{5_000_000: "5.0 MB forecast over budget old", 5_000_001: "5.0 MB over budget old"} {
		list.Peers[0].Bill.Link = used
		var out strings.Builder
		writeBills(&out, &list, &status.PeerQuery{}, advice.Shell{})
		clitest.WantWords(t, out.String(), want)
	}
	list.Bills.Previous.OverBudget = 1
	var ended strings.Builder
	writeBills(&ended, &list, &status.PeerQuery{Previous: true}, advice.Shell{})
	clitest.WantWords(t, ended.String(), "; 1 peer over budget")
}

func TestSitesOfOtherReplicasHaveUnknownFigures(t *testing.T) {
	const replica = `{"at":"2030-06-20T12:00:00Z","states":{"up":1,"down":1},"matched":2,"bills":{},"peers":[
{"name":"here","state":"up","heard":"2030-06-20T11:59:00Z","bill":{"bytes_link":7,"bytes_saved":5,"forecast_bytes":9}},
{"name":"there","state":"down","bill":{"currency":"EUR","price_per_gb":4,"budget_bytes":5000000}}]}`
	var list status.PeerList
	clitest.Must(t, json.Unmarshal([]byte(replica), &list))
	for others, want := range map[int][]string{
		0: {"there down never 0 B 0 B", "there down never - - 0 B 0 B"},
		2: {"there not here unknown unknown unknown - - - 5.0 MB", "there not here unknown - - unknown unknown"},
	} {
		list.OtherReplicas = others
		var out strings.Builder
		writeBills(&out, &list, &status.PeerQuery{}, advice.Shell{})
		writeList(&out, &list, advice.Shell{})
		clitest.WantWords(t, out.String(), append(want, "here up 1 min 0 s ago 7 B 5 B")...)
	}
}

func TestTwoSavingsAreExplained(t *testing.T) {
	const explanation = "the peers' bills show a saving of 277.4 kB; the month's saving also counts the bytes that are on no peer's bill"
	for total, want := range map[int64]bool{272_600: true, 277_399: false, 0: true} {
		list := status.PeerList{Bills: new(status.Bills)}
		list.Bills.Current.Saved = 277_400
		list.Bills.Current.TotalSaved = total
		var out strings.Builder
		writeBills(&out, &list, &status.PeerQuery{}, advice.Shell{})
		if strings.Contains(out.String(), explanation) != want {
			t.Errorf("with a total of %d:\n%s", total, &out)
		}
	}
}
