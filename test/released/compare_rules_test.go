//go:build linux

package released

import (
	"regexp"
	"slices"
	"strings"
)

// corrected has the intended differences from a release. Each pattern matches a line that
// TestNoScriptBreaks would print, and its reason says why the old result was wrong.
var corrected = map[string]rules{
	"1.4.0": {
		because("the cluster's count lacked the clients of roundrobin, which 1.3.0 had",
			`^cluster: \S+ was "clients 3, not replicated 0.*", is "clients 6, not replicated 0|^cluster json: \.clients was 3, is 6$`),
		because("a node counted none of those that another node had served",
			`(\.services\[\d\]\.clients|turns counters: \.?clients|pen_service_clients\{service="turns"\}) was "?0"?, is "?3"?$|^services: \S+ was "turns .* clients 0 .* clients 3 `),
		because("nor did its page list them", `^service turns status: (text|\.clients was "a list of 0", is "a list of 3")`),
	},
	"1.8.0": {
		withCause("transfer", "a command"),
		withCause("crash: released by the guard", "the process ended"),
	},
}

// withCause allows that the scenarios' move is followed by its cause, and nothing else about it differs.
func withCause(reason, cause string) rule {
	move := `"(TIME move |moves 1, the last )?from pen1 to pen2( DURATION ago in term N)?: ` + reason
	return because("the reason alone did not say what had happened to the holder",
		`^(cluster|events|GET :9200/api/v1/events): \S+ was `+move+`", is `+move+` \(`+cause+`\)"$`)
}

// measured are the values that differ between two runs of one version. They must keep their type.
// The patterns match "REQUEST: PATH".
var measured = rules{
	because("times", `\.(since|used|age|left|for_seconds|unreplicated_age_ns)$|first_byte_|response_seconds_(sum|bucket)|(_age|remaining|time|timestamp)_seconds|_age_s$|longest_pause`),
	because("rates", `\.requests\.(per_second|recent)$`),
	because("elections and batches decide them", `\.(term|applied|last|lag)$|cluster_(term|applied_index|last_index|member_lag_entries)|state_(index|log_bytes)|clients_(retried|recent)`),
	because("they count what is periodic", `announced(_total)?$|(health|server)_checks`),
	because("they count the test's own polling", `control_commands|(metrics|web)_answers|web_browsers$`),
	because("they count the delays of a busy machine", `lapsed|readded|vip_resumed|guard_ends|fence_transactions|cluster_(refused|votes_|fallbacks)|^cluster json: \.(late|held|fallback\.count)$`),
	because("they belong to the process or the lab", `^pid: |\.digest$|data_dir_free|process_(buffers|buffer_bytes|pipes|descriptors)$`),
	because("each release has more", `state_level|^doctor: \.checks$|^cluster json: .*\.(state_version|protocol)$`),
	because("the time of a server's failure", `status: \.servers\[1\]\.status$`),
}

// byChance are the values that a run may not have at all.
var byChance = rules{
	because("they are left out when zero", `^(facts|GET :9200/\S+): .*\.(first_byte_[mu]s|response_time_us|for_seconds)$`),
	because("nodes refuse each other while they start", `cluster json: \.refused`),
	because("samples are taken by the clock", `history: \.(length|series\[\d+\]\.(bytes|conn\w+|failures|errors|requests|\w+_ms))`),
	because("it is prose, and TestEveryWordIsAccepted checks that no word leaves it", `^help: (text|\.reply)`),
}

// withoutChanceCalls removes the calls of notify that a run may lack: the first of a node that is
// elected at once, and those of a lease that lapses and returns within its term.
func withoutChanceCalls(notified string) string {
	var calls []string
	for call := range strings.Lines(notified) {
		if i := slices.Index(calls, call); i >= 0 && i == len(calls)-2 {
			calls = calls[:i]
		}
		calls = append(calls, call)
	}
	if len(calls) > 1 && strings.HasPrefix(calls[0], "standby ") {
		calls = calls[1:]
	}
	return strings.Join(calls, "")
}

// textMasks hide the same kinds of values within a text.
var textMasks = []struct {
	pattern *regexp.Regexp
	with    string
}{
	{regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d+)?Z?`), "TIME"},
	{regexp.MustCompile(`<?\b(\d+m)?\d+(\.\d+)? ?(ms|µs|s|min)\b`), "DURATION"},
	{regexp.MustCompile(`(^|[ "])1\.\d+\.\d+(\+[\w.-]+)?`), "${1}VERSION"},
	{regexp.MustCompile(`\b[0-9a-f]{16,}\b`), "ID"},
	{regexp.MustCompile(`\b(pid|process|term|changes|entry|state level|\w*first_byte_ms|left|since|used|holder shop|standby shop) \d+`), "$1 N"},
	{regexp.MustCompile(`\d+ (changes|checks)\b`), "N $1"},
	{regexp.MustCompile(`<td>\d+</td>`), "<td>N</td>"}, // penctl's JSON of the page tells the ages from the rest
	{regexp.MustCompile(`(:7950 +\d+) +\d+ +\d+`), "$1 APPLIED LAG"},
	{regexp.MustCompile(`  +`), "  "}, // columns are as wide as their values
}

func mask(text string) string {
	for _, m := range textMasks {
		text = m.pattern.ReplaceAllString(text, m.with)
	}
	return text
}

type rule struct {
	why     string
	pattern *regexp.Regexp
}

type rules []rule

func because(why, pattern string) rule { return rule{why, regexp.MustCompile(pattern)} }

func (all rules) match(text string) bool {
	return slices.ContainsFunc(all, func(r rule) bool { return r.pattern.MatchString(text) })
}
