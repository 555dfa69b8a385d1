package daemon

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"pen/internal/admin/control"
	"pen/state"
)

// The model: what you changed in your files takes effect, everything else stays, and you are told where
// the cluster still differs from them.

type modelSettings struct {
	values map[string]string // by keyword
	list   []string          // the entries of an access list
}

type modelRevision struct {
	modelSettings
	certificate string
	applied     string // the local certificate that it is, or that it has renewed
	staff       bool   // it has staffSite
}

type ruleModel struct {
	file, running modelSettings
	local         string // the certificate beside the file; empty: none
	staff         bool   // the file has staffSite
	history       []modelRevision
}

func (m *ruleModel) current() modelRevision { return m.history[len(m.history)-1] }

// applied returns the revision that an apply asks for.
func (m *ruleModel) applied() modelRevision {
	if now := m.current(); m.local == "" || m.local == now.applied {
		return modelRevision{m.file.clone(), now.certificate, now.applied, m.staff}
	}
	return modelRevision{m.file.clone(), m.local, m.local, m.staff}
}

func byRule[T comparable](last, next, running T) T {
	if next != last {
		return next
	}
	return running
}

// mayRefuse reports whether both sides have changed a list in which the order matters.
func (m *ruleModel) mayRefuse(next modelSettings) bool {
	last, all := m.current().list, strings.Join(slices.Concat(m.current().list, next.list, m.running.list), " ")
	return !slices.Equal(last, next.list) && !slices.Equal(last, m.running.list) && strings.Contains(all, "permit") && strings.Contains(all, "deny")
}

// judge returns what is wrong with the settings after a change to next.
func (m *ruleModel) judge(next, got modelSettings) error {
	last := m.current()
	for word, value := range got.values {
		if want := byRule(last.values[word], next.values[word], m.running.values[word]); value != want {
			return fmt.Errorf("got %s %s, want %s", word, value, want)
		}
	}
	for _, e := range modelEntries {
		if want := byRule(last.has(e), next.has(e), m.running.has(e)); got.has(e) != want {
			return fmt.Errorf("the list %q has %q: want %t", got.list, e, want)
		}
	}
	order, chosen := got.order(), byRule(last.order(), next.order(), m.running.order())
	if order != 0 && order != cmp.Or(chosen, next.order(), m.running.order()) {
		return fmt.Errorf("nobody has chosen the order of %q", got.list)
	}
	if got.admitsOthers() != byRule(last.admitsOthers(), next.admitsOthers(), m.running.admitsOthers()) && !slices.Equal(got.list, next.list) {
		return fmt.Errorf("nobody has chosen what %q does with unlisted clients", got.list)
	}
	return nil
}

// What is drawn. Only the first two entries overlap.
var (
	modelEntries = []string{"permit 10.0.0.0 255.0.0.0", "deny 10.1.0.0 255.255.0.0", "permit 192.0.2.0 255.255.255.0", "permit 198.51.100.0 255.255.255.0"}
	modelValues  = map[string][]string{
		"balance": {"roundrobin", "weighted_roundrobin", "leastconn", "weight", "prio", "hash"},
		"sticky":  {"address", "off", "cookie a", "cookie b"},
		"timeout": {"7", "8", "9"},
	}
	keyValues = map[string][]string{ // stickiness is refused beside a key
		"balance": {"roundrobin", "leastconn", "hash", "hash path", "hash query a"},
		"sticky":  {"off"},
		"timeout": modelValues["timeout"],
	}
)

func (s modelSettings) has(entry string) bool { return slices.Contains(s.list, entry) }
func (s modelSettings) admitsOthers() bool    { return strings.HasPrefix(s.list[len(s.list)-1], "deny") }

// order compares the places of the overlapping entries; 0: one is missing.
func (s modelSettings) order() int {
	if !s.has(modelEntries[0]) || !s.has(modelEntries[1]) {
		return 0
	}
	return cmp.Compare(slices.Index(s.list, modelEntries[0]), slices.Index(s.list, modelEntries[1]))
}

func (s modelSettings) clone() modelSettings {
	return modelSettings{maps.Clone(s.values), slices.Clone(s.list)}
}

func (s modelSettings) text() string {
	text := "http / server 0 weight 1 / acl office " + strings.Join(s.list, " / acl office ")
	for _, word := range slices.Sorted(maps.Keys(s.values)) {
		text += " / " + word + " " + s.values[word]
	}
	return text
}

// A ruleTrial plays one history on a node and on the model.
type ruleTrial struct {
	ruleModel
	w        *world
	t        *rapid.T
	stored   bool
	outcomes map[string]int
	values   map[string][]string // modelValues or keyValues

	lists, touched modelLists // touched: by this history
	revision       int        // the number of the latest
}

func TestChangesFollowTheRule(t *testing.T) {
	for name, steps := range map[string][]string{
		"reload": {"take"},
		"apply":  {"revoke", "take", "toggle service", "renew", "rollback", "touch list", "new local", "no local", "rollback keep"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, single, true, func(w *world) {
				outcomes, lists := map[string]int{}, newModelLists(w)
				if name == "apply" {
					w.changeOver()
				}
				rapid.Check(w.t, func(t *rapid.T) {
					r := &ruleTrial{w: w, t: t, stored: name == "apply", outcomes: outcomes, lists: lists}
					r.begin()
					for _, step := range rapid.SliceOfN(rapid.SampledFrom(steps), 2, max(5, len(steps))).Draw(t, "steps") {
						r.editFile()
						r.command()
						r.play(step)
					}
				})
				w.t.Log(outcomes)
			})
		})
	}
}

func (r *ruleTrial) begin() {
	r.values = rapid.SampledFrom([]map[string][]string{modelValues, modelValues, keyValues}).Draw(r.t, "values")
	r.file = modelSettings{map[string]string{"balance": "roundrobin", "sticky": r.values["sticky"][0], "timeout": "7"}, slices.Clone(modelEntries[2:])}
	r.w.works("revert")
	r.play("new local")
	r.beginLists()
	r.take()
	r.revision = r.w.nodes[0].state.View().Revision().Number
	r.history, r.running = []modelRevision{{r.file.clone(), r.local, r.local, r.staff}}, r.file.clone()
}

func (r *ruleTrial) drawValue() (word, value string) {
	word = rapid.SampledFrom(slices.Sorted(maps.Keys(modelValues))).Draw(r.t, "keyword")
	return word, rapid.SampledFrom(r.values[word]).Draw(r.t, "value")
}

// editFile sets a value, and adds, moves or removes an entry.
func (r *ruleTrial) editFile() {
	word, value := r.drawValue()
	entry := rapid.SampledFrom(modelEntries).Draw(r.t, "entry of the file")
	list := slices.DeleteFunc(r.file.list, func(e string) bool { return e == entry })
	if len(list) == 0 || rapid.Bool().Draw(r.t, "present") {
		list = slices.Insert(list, rapid.IntRange(0, len(list)).Draw(r.t, "place"), entry)
	}
	r.file.values[word], r.file.list = value, list
}

func (r *ruleTrial) command() {
	word, value := r.drawValue()
	r.w.works(word + " " + value)
	for _, entry := range rapid.SliceOfN(rapid.SampledFrom(modelEntries), 0, 2).Draw(r.t, "entries of commands") {
		if r.observe().has(entry) {
			_, addresses, _ := strings.Cut(entry, " ")
			entry = "remove " + addresses
		}
		r.w.works("acl office " + entry)
	}
	r.running = r.observe()
}

func (r *ruleTrial) observe() modelSettings {
	s := modelSettings{values: map[string]string{}}
	for word := range modelValues {
		s.values[word] = strings.TrimSpace(r.w.ask(word))
	}
	for _, e := range r.w.nodes[0].state.View().List(state.List{Name: "office"}).Entries {
		s.list = append(s.list, e.String())
	}
	return s
}

// take applies or reloads the file.
func (r *ruleTrial) take() string {
	if r.stored {
		lines := []string{baseSite, "ssl_certificate a.pem", r.file.text()}
		command := "apply -"
		if r.staff {
			lines = append(lines, staffSite)
		} else {
			command += " anyway" // it may close the port of staffSite
		}
		return r.w.onSocket(command, r.w.site(lines...))
	}
	r.w.writeFile(r.file.text())
	return r.w.onSocket("reload", noUpload)
}

func (r *ruleTrial) play(step string) {
	switch step {
	case "new local":
		r.local = certificateFor(r.w.t, time.Hour)
		r.w.put("a.pem", r.local)
	case "no local":
		r.local = ""
		os.Remove(filepath.Join(r.w.dir, "a.pem"))
	case "revoke":
		r.revoke()
	case "touch list": // the local file changes, and stays outdated
		text, _ := os.ReadFile(filepath.Join(r.w.dir, "revoked.pem"))
		r.w.put("revoked.pem", string(text)+"\n")
		r.play("take")
	case "toggle service":
		r.staff = !r.staff
		r.play("take")
	case "take":
		r.check(step, r.applied(), r.take())
	case "renew":
		next := r.current()
		next.certificate = certificateFor(r.w.t, time.Hour)
		r.check(step, next, r.w.onSocket("replace -", oneFile(0, "a.pem", next.certificate)))
	default:
		if len(r.history) == 1 {
			r.outcomes["nothing to roll back"]++
			return
		}
		next := r.history[len(r.history)-2]
		if step == "rollback keep" {
			next.certificate, next.applied = r.current().certificate, r.current().applied
		}
		r.check(step, next, r.w.onSocket(step, noUpload))
	}
}

// check compares the node with the model after a request for next.
func (r *ruleTrial) check(step string, next modelRevision, reply string) {
	r.t.Logf("%s\nlast    %s\nnext    %s\nrunning %s\n%s", step, r.current().text(), next.text(), r.running.text(), reply)
	got, told := r.observe(), strings.Contains(reply, "still differ")
	switch {
	case strings.HasPrefix(reply, control.Refusal):
		if !r.mayRefuse(next.modelSettings) || !strings.Contains(reply, "penctl revert") || got.text() != r.running.text() {
			r.t.Fatalf("got a refusal, and then %s", got.text())
		}
		step, next = step+" refused", r.current()
	case step != "renew" && told != (got.text() != next.text()):
		r.t.Fatalf("told of a difference: %t, but in force is %s", told, got.text())
	}
	if err := r.judge(next.modelSettings, got); err != nil {
		r.t.Fatal(err)
	}
	if r.stored && r.w.storedFile("a.pem") != next.certificate {
		r.t.Fatal("got another certificate than the model")
	}
	if next.staff {
		r.checkClients()
	}
	number := r.w.nodes[0].state.View().Revision().Number
	if r.outcomes[step]++; next.text() != r.current().text() || number != r.revision {
		r.history, r.revision = append(r.history, next), number
	}
}
