//go:build linux

package process

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"pen/internal/admin/facts"
	"pen/test/lib/rig"
)

// responses returns how many requests the metrics show, by their class and by the histogram.
func responses(t *testing.T, web, server, class string) (ofClass, timed float64) {
	t.Helper()
	families := scrape(t, web)
	for _, s := range families["pen_http_response_seconds"].Samples {
		if s.Labels["server"] == server && s.Labels["le"] == "+Inf" {
			timed = s.Value
		}
	}
	return value(t, families, "pen_http_responses_total", "server", server, "class", class), timed
}

func TestServerWithErrorsIsVisible(t *testing.T) {
	t.Parallel()
	d, web := withServers(t, "http\n",
		func(http.ResponseWriter, *http.Request) {},
		func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })
	var n facts.Node
	for range 18 {
		d.get()
	}
	if getJSON(t, "http://"+web+"/api/v1", &n); len(n.Problems) > 0 && n.Problems[0].Kind == facts.ServerErrors {
		t.Errorf("nine requests make a problem: %v", n.Problems)
	}
	d.get()
	d.get()
	listedEverywhere(t, d, web, facts.ServerErrors, facts.Warning, "answered 100 % of 10 requests")
	getJSON(t, "http://"+web+"/api/v1", &n)
	if r := n.Services[0].Requests; r.Total != 20 || r.Errors != 10 || r.ErrorShare != 0.5 || r.TimeUS == 0 {
		t.Errorf("got %+v, want 10 errors in 20 requests", r)
	}
	for server, class := range map[string]string{"0": "2xx", "1": "5xx"} {
		if got, timed := responses(t, web, server, class); got != 10 || timed != 10 {
			t.Errorf("server %s has %v of %s and %v in the histogram, want 10", server, got, class, timed)
		}
	}
	top, _ := exec.Command(rig.Penctl(t), d.control, "top").CombinedOutput()
	if !regexp.MustCompile(`requests per second; in the last minute 50 % errors, response time .*\n.*REQ/S +ERRORS +RESPONSE.*\n.* 0 % .*\n.* 100 % `).Match(top) {
		t.Errorf("top lacks the figures of requests:\n%s", top)
	}
}

func TestRequestsAcrossAnUpgrade(t *testing.T) {
	t.Parallel()
	d, web := place(t), "127.0.0.1:"+strconv.Itoa(rig.NewPort(t))
	log := filepath.Join(d.dir, "access.log")
	conf := "listen " + d.block.Listen() + "\nhttp\nhttp_log\nredirect https\naccess_log_format json\naccess_log " + log + "\nweb " + web + "\n"
	u := upgradableAt(t, d, rig.WriteFile(t, d.dir, "pen.conf", conf))
	visit := func(path string) {
		request, _ := http.NewRequest(http.MethodGet, "http://"+d.block.Listen()+path+"?token=secret", nil)
		r, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		r.Body.Close()
		for line := range strings.Lines(holds(t, log, `"path":"`+path+`"`)) {
			var got struct{ Path, Method, End string }
			if err := json.Unmarshal([]byte(line), &got); err != nil || got.Path == path && (got.Method != http.MethodGet || got.End != "redirected") || strings.Contains(line, "secret") {
				t.Errorf("got %s: %v", line, err)
			}
		}
	}
	visit("/before")
	u.upgrade()
	visit("/after")
	if got, timed := responses(t, web, "none", "3xx"); got != 2 || timed != 2 {
		t.Errorf("got %v redirects and %v in the histogram, want 2", got, timed)
	}
}
