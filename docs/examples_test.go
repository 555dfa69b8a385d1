package docs_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
)

// pages are the texts for operators, but for the manual pages.
func pages(t *testing.T) []string {
	t.Helper()
	all, err := filepath.Glob("*.md")
	if err != nil || len(all) < 7 {
		t.Fatalf("got %q, %v, want all pages", all, err)
	}
	reference, _ := filepath.Glob("reference/*.md") // the pattern is valid
	for _, page := range reference {
		all = append(all, filepath.ToSlash(page))
	}
	return append(all, "../README.md", "../SECURITY.md")
}

func inReference(page string) bool { return strings.HasPrefix(page, "reference/") }

// pagesAndManuals adds the manual pages that have examples for pen or penctl.
func pagesAndManuals(t *testing.T) []string {
	t.Helper()
	return append(pages(t), "man/pen.1", "man/pen.conf.5", "man/penctl.1", "man/penlogd.1")
}

// block is an example: what stands between two fences, or their like in a manual page.
type block struct{ kind, text string }

// entryFields matches the head of a keyword's entry, whose example internal/config checks.
var entryFields = regexp.MustCompile(`^(Default|Scope|Example):`)

func blocks(text string) (all []block) {
	for _, m := range regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```$").FindAllStringSubmatch(text, -1) {
		all = append(all, block{m[2], strings.ReplaceAll("\n"+m[3], "\n"+m[1], "\n")[1:]})
	}
	for _, m := range regexp.MustCompile(`(?ms)^\.(?:EX|nf)\n(.*?)^\.(?:EE|fi)$`).FindAllStringSubmatch(text, -1) {
		b := block{"pen", strings.NewReplacer(`\-`, "-", "\\e\n", "").Replace(m[1])}
		if strings.HasPrefix(b.text, "pen") { // a command line, and no file
			b.kind = "sh"
		} else if entryFields.MatchString(b.text) {
			b.kind = "text"
		}
		all = append(all, b)
	}
	return all
}

// TestExamplesOfFilesAreRead reads every example of a configuration file.
func TestExamplesOfFilesAreRead(t *testing.T) {
	found := 0
	for _, page := range pagesAndManuals(t) {
		for _, b := range blocks(read(t, page)) {
			if b.kind != "pen" {
				continue
			}
			found++
			if _, err := config.ParseReader(page, strings.NewReader(b.text)); err != nil {
				t.Errorf("%v\nin this example:\n%s", err, b.text)
			}
		}
	}
	if found < 15 {
		t.Errorf("got %d examples of files, want 15 at least", found)
	}
}

// TestCommandsAreUnderstood reads every command line of pen and penctl, in fences and
// in the indented lines of the README.
func TestCommandsAreUnderstood(t *testing.T) {
	found := map[string]int{}
	for _, page := range pagesAndManuals(t) {
		text := read(t, page)
		var lines []string
		for _, b := range blocks(text) {
			if b.kind == "sh" || b.kind == "console" || b.kind == "classic" {
				lines = append(lines, strings.Split(b.text, "\n")...)
			}
		}
		for line := range strings.Lines(text) {
			if line = strings.TrimPrefix(line, "Example:"); strings.HasPrefix(line, "    ") {
				lines = append(lines, strings.TrimSpace(line))
			}
		}
		// In the text: `penctl /run/pen/ctl debug 3`.
		for _, m := range regexp.MustCompile("`((?:pen|penctl) [^`]+)`").FindAllStringSubmatch(text, -1) {
			lines = append(lines, m[1])
		}
		for _, line := range lines {
			words := strings.Fields(strings.TrimLeft(line, "$#> "))
			for i, word := range words {
				if word == ">" || word == "<" || word == "&&" || word == "#" || word == "|" {
					words = words[:i]
					break
				}
			}
			if len(words) < 2 {
				continue
			}
			program := strings.TrimSuffix(filepath.Base(words[0]), ".exe")
			found[program]++
			switch program {
			case "pen":
				// -i and -u of Windows are checked where there are services.
				if _, err := config.ParseArgs(words[1:]); err != nil && !strings.HasSuffix(words[0], ".exe") {
					t.Errorf("%s: %s: %v", page, line, err)
				}
			case "penctl":
				if complaint := checkPenctl(strings.Join(words[1:], " ")); complaint != "" {
					t.Errorf("%s: %s: %s", page, line, complaint)
				}
			}
		}
	}
	if found["pen"] < 15 || found["penctl"] < 30 {
		t.Errorf("got %v, want 15 command lines of pen and 30 of penctl at least", found)
	}
}

var (
	// aroundCommand matches penctl's options and address, and the words that wrap a command.
	aroundCommand = regexp.MustCompile(`^(-[iot] \S+ )*(\S*[:/]\S* )?(cluster force )?|( wait \d+| -f)$`)
	placeholder   = regexp.MustCompile(`\b[A-Z]+\b`)
)

// checkPenctl returns what is wrong with these arguments of penctl, if anything.
func checkPenctl(args string) string {
	command := aroundCommand.ReplaceAllString(args, "")
	word, _, _ := strings.Cut(strings.TrimPrefix(command, "no "), " ")
	if word == "top" || word == "bugreport" { // penctl's own
		return ""
	}
	if config.Lookup(word) == nil {
		return word + " is not a command"
	}
	if _, reply := config.ParseControl(command); reply != nil && strings.HasPrefix(reply.Text, "error") && !placeholder.MatchString(command) {
		return reply.Text
	}
	return ""
}

// foreignWords are those of other programs, and of examples, that look like ours.
var foreignWords = map[string]string{
	"keepalived": "advert_int garp_master_refresh notify_down notify_master notify_stop notify_up preempt_delay track_interface track_process track_script use_vmac virtual_ipaddress virtual_router_id virtual_routes vrrp_instance vrrp_sync_group",
	"haproxy":    "default_backend hdr_dom path_beg use_backend",
	"others":     "arp_interval close_notify connection_control hosts_proxy ip_forward network_mode nft_ct nft_fib_inet nft_counter nft_objref nft_fwd_netdev offline_mode postscreen_access_list proxy_protocol relay_from_hosts rp_filter set_real_ip_from tcp_diag",
	"ansible":    "pen_node_settings pen_settings",
	"examples":   "pen_shop",
}

// TestWordsAndOptionsExist looks up what the pages set in the type of code and begin
// like a word of the configuration with an argument, or like an option. Where a page is about
// what the program reports, the names of counters, metrics and fields count too.
func TestWordsAndOptionsExist(t *testing.T) {
	foreign := strings.Join(slices.Collect(maps.Values(foreignWords)), " ")
	reported := reportedNames(t)
	name, option := regexp.MustCompile(`^[a-z]+_[a-z_]+$`), regexp.MustCompile(`^-[A-Za-z]$`)
	for _, page := range pages(t) {
		reports := page == "troubleshooting.md" || inReference(page)
		for _, m := range regexp.MustCompile("`([^`\n]+)`").FindAllStringSubmatch(read(t, page), -1) {
			word, _, _ := strings.Cut(strings.TrimPrefix(m[1], "no "), " ")
			switch {
			case name.MatchString(word):
				if config.Lookup(word) == nil && !names(foreign, word) && (!reports || !reported(word)) {
					t.Errorf("%s: `%s`: %s is no word", page, m[1], word)
				}
			case option.MatchString(word):
				if !known(word[1]) {
					t.Errorf("%s: `%s`: the program has no such option", page, m[1])
				}
			}
		}
	}
}

// reportedNames returns a function that reports whether the source spells out the name of a
// counter, metric or field, whole or behind the prefix of its family.
func reportedNames(t *testing.T) func(name string) bool {
	t.Helper()
	spelled := map[string]bool{}
	tag := regexp.MustCompile(`^json:"(\w+).*`)
	for _, text := range sourceStrings(t) {
		spelled[tag.ReplaceAllString(text, "$1")] = true
	}
	families := []string{"", "refused_", "pen_", "pen_cluster_", "pen_server_", "pen_service_", "access_log", "request_log"}
	return func(name string) bool {
		return slices.ContainsFunc(families, func(prefix string) bool {
			rest, ok := strings.CutPrefix(name, prefix)
			return ok && (prefix == "" || spelled[prefix]) && (spelled[rest] || spelled[strings.TrimSuffix(rest, "_total")])
		})
	}
}

// TestLinksLeadSomewhere follows the links to files and chapters.
func TestLinksLeadSomewhere(t *testing.T) {
	anchors := map[string]map[string]bool{} // by page
	for _, file := range projectFiles(t, ".md") {
		if strings.HasPrefix(file, "internal/config/notes/") {
			continue // their links are followed from the reference
		}
		file = "../" + file
		for _, m := range regexp.MustCompile(`\]\(([^)]+)\)`).FindAllStringSubmatch(read(t, file), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			path, chapter, _ := strings.Cut(m[1], "#")
			to := file
			if path != "" {
				to = filepath.Join(filepath.Dir(file), path)
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s: %v", file, err)
				continue
			}
			if chapter != "" && anchors[to] == nil {
				anchors[to] = chapters(read(t, to))
			}
			if chapter != "" && !anchors[to][chapter] {
				t.Errorf("%s: there is no chapter #%s in %s", file, chapter, to)
			}
		}
	}
}

func chapters(text string) map[string]bool {
	all := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(text, -1) {
		all[anchor(m[1])] = true
	}
	return all
}

// anchor is what a heading is called in a link.
func anchor(heading string) string {
	heading = regexp.MustCompile(`[^a-z0-9 _-]`).ReplaceAllString(strings.ToLower(heading), "")
	return strings.ReplaceAll(heading, " ", "-")
}

// TestHeadlinesAreMeasured: the README promises what the benchmarks have, and quotes no ratio that may be 1.
// Only its quotation of the demo is exempt, which test/demo compares with a run.
func TestHeadlinesAreMeasured(t *testing.T) {
	readme := regexp.MustCompile("```text\nsite.conf is in force [^`]*```").ReplaceAllString(read(t, "../README.md"), "")
	times := regexp.MustCompile(`(\d+) ms`).FindAllStringSubmatch(readme, -1)
	ratios := regexp.MustCompile(`(\d\.\d\d)\s(?:of|times|%|GB)`).FindAllStringSubmatch(readme, -1)
	if len(times) < 4 || len(ratios) == 0 {
		t.Errorf("got %d times and %d ratios, want at least 4 and 1", len(times), len(ratios))
	}
	for _, m := range times {
		if !strings.Contains(read(t, "benchmarks.md"), "| "+m[1]+" ") {
			t.Errorf("the README has %s, benchmarks.md does not", m[0])
		}
	}
	const excludesOne = ` \((0\.\d\d-0\.\d\d|1\.(0[1-9]|[1-9]\d)-[\d.]+)\)`
	for _, m := range ratios {
		row := regexp.MustCompile(`\| HTTPS request[^|]*\| \d+ \| ` + regexp.QuoteMeta(m[1]) + excludesOne)
		if !row.MatchString(read(t, "../bench/RESULTS.md")) {
			t.Errorf("the README has %s, but no HTTPS request of RESULTS.md has it with an interval that excludes 1", m[1])
		}
	}
}

// TestLongOptionsExist looks up those that the pages name outside of a command line.
func TestLongOptionsExist(t *testing.T) {
	known := section(t, "man/pen.1", "OPTIONS")
	for _, k := range config.Keywords() {
		known += config.Help(k.Name) // names its option, if it has one
	}
	const foreign = "--cap-add --cap-drop --network --control-plane-endpoint" // of Docker and kubeadm
	for _, page := range pages(t) {
		for _, m := range regexp.MustCompile("`(--[a-z-]+)").FindAllStringSubmatch(read(t, page), -1) {
			if !names(known, m[1]) && !names(foreign, m[1]) {
				t.Errorf("%s: the program has no option %s", page, m[1])
			}
		}
	}
}
