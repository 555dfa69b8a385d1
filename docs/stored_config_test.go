package docs_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
)

// sections cuts a page, or a manual page, before the text of each main heading.
func sections(page string) []string {
	return regexp.MustCompile(`(?m)^(##|\.SH) `).Split(page, -1)
}

// TestGuidesWorkWithStoredConfig: outside the one section about the other way, each example is
// accepted as pen.conf or as site.conf, and no command is one that stored_config refuses.
func TestGuidesWorkWithStoredConfig(t *testing.T) {
	var own, shared int
	for _, page := range slices.DeleteFunc(pages(t), inReference) {
		for _, text := range sections(read(t, page)) {
			heading, _, _ := strings.Cut(text, "\n")
			if page == "concepts.md" && heading == "Files on each node" {
				continue
			}
			if strings.Contains(text, "penctl write") {
				t.Errorf("%s, %s: stored_config refuses penctl write", page, heading)
			}
			node := config.Local{StoredConfig: true}
			ownFiles, siteFiles := examplesByFile(text)
			for _, example := range ownFiles {
				if err := readAsOwnFile(example, &node); err != nil {
					t.Errorf("%s, %s: %v in\n%s", page, heading, err, example)
				}
			}
			for _, example := range siteFiles {
				if err := readAsRevision(t.Context(), example, node); err != nil {
					t.Errorf("%s, %s: %v in\n%s", page, heading, err, example)
				}
			}
			if len(ownFiles) > 0 && !strings.Contains(text, "pen.conf`") {
				t.Errorf("%s, %s: the text does not say that this belongs in `pen.conf`:\n%s", page, heading, ownFiles[0])
			}
			own, shared = own+len(ownFiles), shared+len(siteFiles)
		}
	}
	if own < 15 || shared < 30 {
		t.Errorf("got %d examples for pen.conf and %d for site.conf, want 15 and 30 at least", own, shared)
	}
}

// examplesByFile separates the examples that have only keywords of the node from the others.
func examplesByFile(text string) (own, site []string) {
	for _, b := range blocks(text) {
		switch _, shared := config.SplitShared(b.text); {
		case b.kind != "pen":
		case strings.TrimSpace(shared) == "":
			own = append(own, b.text)
		default:
			site = append(site, b.text)
		}
	}
	return own, site
}

// readAsOwnFile adds the settings of an example to those of the node.
func readAsOwnFile(example string, node *config.Local) error {
	if names(example, "peers") && !names(example, "stored_config") {
		return errors.New("stored_config is missing")
	}
	statements, err := config.ParseReader("pen.conf", strings.NewReader(example))
	for i := range statements {
		statements[i].Set(node)
	}
	return err
}

// readAsRevision takes those steps of apply that need neither a machine nor a complete file.
func readAsRevision(ctx context.Context, example string, node config.Local) error {
	statements, _, err := config.ReadRevision("site.conf", exampleSource(example))
	if err != nil {
		return err
	}
	resolve := func(context.Context, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
	}
	plan, err := config.Planner{Local: node, Resolve: resolve}.Plan(ctx, statements)
	if err != nil {
		return fmt.Errorf("plan: %w", err)
	}
	return node.CheckAllowed(plan.View)
}

// exampleSource is the text of a site.conf, beside which all other files are empty.
type exampleSource string

func (s exampleSource) Read(name string, _ bool) ([]byte, error) {
	if name == "site.conf" {
		return []byte(s), nil
	}
	return []byte{}, nil
}

func (exampleSource) List(string) ([]string, error) { return nil, fs.ErrNotExist }
