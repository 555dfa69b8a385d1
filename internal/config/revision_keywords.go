package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"pen/internal/health"
	"pen/state"
)

var storedConfigKeyword = reloaded(atStart(switchKeyword("stored_config", func(l *Local) *bool { return &l.StoredConfig },
	"the cluster keeps the services and access lists, which penctl apply changes"))).
	with(Traits{ownFileOnly: true})

var allowLocalKeyword = reloaded(atStart(Keyword{
	Name: "allow_local", Kind: KindLocal, Repeatable: true,
	Args: []Arg{
		{Name: "WORD", Type: TypeEnum, Among: []string{"health", "acme_dir", "geoip_db", "acme_dns"}},
		{Name: "PATH", Type: TypePath},
	},
	Help:        "let a revision name this program, directory or database of the node",
	ownFileOnly: true,
	set: func(s *Statement, l *Local) {
		if len(s.Args) < 2 {
			return
		}
		word, path := s.Args[0].Text, s.file()
		l.Allowed = append(slices.Clip(l.Allowed), word+" "+path)
		switch word {
		case "health", "acme_dns":
			l.Programs = append(slices.Clip(l.Programs), path)
		case "acme_dir":
			l.PublicFiles = append(slices.Clip(l.PublicFiles), path)
		}
	},
	reply: func(_ *Statement, _ *state.View, l *Local) string { return line(strings.Join(l.Allowed, "\n")) },
}))

// Anyway is the last word of a command whose change is to be made even if it stops a site, or undoes
// another change.
const Anyway = "anyway"

var (
	applyKeyword = notOriginal(queryKeyword("apply", "make a file, with all that it names, the next revision of the stored configuration",
		Arg{Name: "FILE", Type: TypePath}, optionalWord("check"), optionalWord(Anyway)))
	replaceKeyword   = notOriginal(queryKeyword("replace", "replace files of the current revision, such as a certificate", Arg{Name: "NAME[=FILE] ...", Type: TypePath, list: true}, optionalWord(Anyway)))
	editKeyword      = notOriginal(queryKeyword("edit", "edit the text of the current revision with $VISUAL or $EDITOR", optionalText("NAME"), optionalText("NAME=FILE ..."), optionalWord(Anyway)))
	rollbackKeyword  = notOriginal(queryKeyword("rollback", "go back to revision N, by default the previous one", optionalText("N"), optionalText("keep"), optionalWord("check"), optionalWord(Anyway)))
	revisionsKeyword = notOriginal(queryKeyword("revisions", "list the revisions that are kept", optionalWord("show", "files", "drop"), optionalText("N"), optionalText("NAME")))
)

// takesAnyway reports whether the keyword's last argument is the word Anyway.
func (k *Keyword) takesAnyway() bool {
	return len(k.Args) > 0 && k.Args[len(k.Args)-1].Name == Anyway
}

func optionalText(name string) Arg { return Arg{Name: name, Type: TypeText, Optional: true} }

func optionalWord(among ...string) Arg {
	return Arg{Name: among[0], Type: TypeEnum, Among: among, Optional: true}
}

// CheckAllowed returns an error for each program, directory or database of this machine that the
// revision's settings v name, and that the node's own file does not allow.
func (l *Local) CheckAllowed(v *state.View) error {
	var errs []error
	need := func(word, path string, namedAnyway bool) {
		if path != "" && !slices.Contains(l.Allowed, word+" "+path) && (l.StoredConfig || !namedAnyway) {
			errs = append(errs, fmt.Errorf("%s names a path of the node: add `allow_local %[1]s %s` to each node's own file, and reload", word, path))
		}
	}
	need("geoip_db", v.Global.GeoIPDB, true)
	hook := v.Global.ACME.DNS.Program
	need("acme_dns", hook, slices.Contains(l.Programs, hook))
	for _, s := range v.Services {
		need("acme_dir", s.HTTP.ACMEDir, slices.Contains(l.PublicFiles, s.HTTP.ACMEDir))
		if c, err := health.ParseText(s.Health.Check); err == nil {
			need("health", c.Program(), slices.Contains(l.Programs, c.Program()))
		}
	}
	return errors.Join(errs...)
}

// SplitShared divides the text of a Draft into a node's own file and that for `penctl apply`.
func SplitShared(text string) (own, shared string) {
	to, continued := &own, false
	for l := range strings.Lines(text) {
		word, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimSpace(l), "no "), " ")
		if k := lookup(word, InFile); k != nil && !continued {
			if to = &shared; k.Kind == KindLocal {
				to = &own
			}
		}
		*to, continued = *to+l, strings.HasSuffix(l, "\\\n")
	}
	return strings.TrimSpace(own) + "\n", strings.TrimSpace(shared) + "\n"
}
