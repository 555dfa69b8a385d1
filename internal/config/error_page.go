package config

import (
	"strconv"

	"pen/state"
)

// errorPageKeyword has one setting for each status. Its `no` form clears all of them, and its query
// form is about the page for 503.
func errorPageKeyword() Keyword {
	status := Arg{Name: "STATUS", Type: TypeEnum}
	for _, page := range state.ErrorPages {
		status.Among = append(status.Among, strconv.Itoa(page.Status))
	}
	k := publicFileKeyword(state.OptErrorPage, "FILE", "page to send in place of pen's own response with this status", status).
		with(Traits{Side: AtClients, Needs: []Need{NeedHTTP}, NeedsMachine: true})
	k.ops = errorPageOps
	return k
}

func errorPageOps(s *Statement, e *environment) (ops []state.Op, _ error) {
	for i, page := range state.ErrorPages {
		switch {
		case s.namesPage(page):
			ops = append(ops, set(s, page.Option, state.Text(s.file())))
		case !s.No:
		case page.Option == state.OptErrorPage, e.draft.service(s.Service).pages[i]: // clear other pages only if set, since their options need a state level
			ops = append(ops, set(s, page.Option, state.Text("")))
		}
	}
	return ops, nil
}

// namesPage reports whether an `error_page` statement names the file of that page.
func (s *Statement) namesPage(page state.ErrorPage) bool {
	return len(s.Args) > 0 && s.Args[0].Text == strconv.Itoa(page.Status)
}

// SettingNames returns the names of the settings to which a statement gives a value. That is its
// keyword, unless the keyword has one setting for each status or header.
func (s *Statement) SettingNames() (names []string) {
	switch {
	case s.Keyword.Name == "health_header" && len(s.Args) > 0:
		return []string{healthHeaderSubject(s.Args[0].Text)}
	case s.Keyword.Name != "error_page", s.AsksValue():
		return []string{s.Keyword.Name}
	}
	for _, page := range state.ErrorPages {
		if s.No || s.namesPage(page) {
			names = append(names, page.Option.String())
		}
	}
	return names
}

// setPages says for each of state.ErrorPages whether a service has set a file for it.
type setPages [len(state.ErrorPages)]bool

func pagesOf(s *state.Settings) (has setPages) {
	for i, page := range state.ErrorPages {
		has[i] = s.Get(page.Option).Text() != ""
	}
	return has
}

// errorPageLines returns the statements that give a service its error pages.
func errorPageLines(s *state.Settings) (lines []string) {
	for _, page := range state.ErrorPages {
		if file := s.Get(page.Option).Text(); file != "" {
			lines = append(lines, "error_page "+strconv.Itoa(page.Status)+" "+file)
		}
	}
	if lines == nil {
		return []string{"no error_page"}
	}
	return lines
}
