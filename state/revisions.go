package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Bounds of the revisions.
const (
	// MaxRevisions is how many of the latest revisions are kept. The latest MaxRevisions revisions
	// without the flag Renewal are kept as well.
	MaxRevisions     = 10
	maxRevisionBytes = 2 << 20 // bytes of Revision.Contents
)

// A Revision is one version of the configuration that the cluster keeps. The state does not interpret
// its contents, and they appear neither in the text of operations nor in the audit log.
type Revision struct {
	ID       string // unique, also between clusters
	Number   int
	Time     Time // by the wall clock
	By       string
	Key      []byte // the key for Contents, encrypted like Certificate.Key
	Contents []byte // the revision's Files, encrypted
	// Renewal says that the configuration texts equal those of the previous revision.
	Renewal bool
}

// AddRevision makes a revision the current one. Its number must be higher than that of the current
// revision.
type AddRevision struct{ Revision }

// SetRevisionKey replaces the Key of a revision, if that revision is still kept.
type SetRevisionKey struct {
	ID  string
	Key []byte
}

// DropRevisions removes all revisions.
type DropRevisions struct{}

// op returns a separate opcode for a renewal, because the plain opcode has no room for the flag.
func (o AddRevision) op() opcode {
	if o.Renewal {
		return opAddRenewal
	}
	return opAddRevision
}

func (SetRevisionKey) op() opcode { return opSetRevisionKey }
func (DropRevisions) op() opcode  { return opDropRevisions }

func (o AddRevision) String() string  { return fmt.Sprint("revision ", o.Number) }
func (SetRevisionKey) String() string { return "key of a revision" }
func (DropRevisions) String() string  { return "revisions drop" }

// Revisions returns the revisions that are kept, oldest first. The caller must not modify them.
func (v *View) Revisions() []Revision { return slices.Clip(v.revisions) }

// Revision returns the current revision. If there is none, its Number is 0.
func (v *View) Revision() Revision {
	if len(v.revisions) == 0 {
		return Revision{}
	}
	return v.revisions[len(v.revisions)-1]
}

func (d *viewDraft) addRevision(o AddRevision) error {
	if o.Number <= d.view.Revision().Number {
		return errors.New("another revision was added meanwhile")
	}
	if err := cmp.Or(checkName(o.ID), checkText(o.By)); err != nil {
		return err
	}
	d.view.revisions = keptRevisions(append(d.view.Revisions(), o.Revision))
	d.changed = true
	return nil
}

// keptRevisions returns the latest MaxRevisions revisions, and in addition the latest MaxRevisions
// that are not renewals.
func keptRevisions(all []Revision) (kept []Revision) {
	texts := 0
	for _, r := range slices.Backward(all) {
		if !r.Renewal {
			texts++
		}
		if len(kept) < MaxRevisions || (!r.Renewal && texts <= MaxRevisions) {
			kept = append(kept, r)
		}
	}
	slices.Reverse(kept)
	return kept
}

func (d *viewDraft) setRevisionKey(o SetRevisionKey) error {
	if i := slices.IndexFunc(d.view.revisions, func(r Revision) bool { return r.ID == o.ID }); i >= 0 {
		d.view.revisions = slices.Clone(d.view.revisions)
		d.changed = true
		d.view.revisions[i].Key = o.Key
	}
	return nil
}

func (d *viewDraft) dropRevisions() error {
	d.view.revisions = nil
	d.changed = true
	return nil
}

func (c *coder) addRevision(o *AddRevision) {
	c.text(&o.ID)
	c.int(&o.Number)
	c.int64((*int64)(&o.Time))
	c.text(&o.By)
	c.bytes(&o.Key, maxSealedKey)
	c.bytes(&o.Contents, maxRevisionBytes)
}

func (c *coder) addRenewal(o *AddRevision) {
	c.addRevision(o)
	o.Renewal = true
}

func (c *coder) setRevisionKey(o *SetRevisionKey) {
	c.text(&o.ID)
	c.bytes(&o.Key, maxSealedKey)
}

// StoredPrefix begins the name under which a setting refers to a file of the current revision. Any
// other file name refers to a file on the node itself.
const StoredPrefix = "stored:"

// IsStored reports whether a file name in the settings refers to the current revision.
func IsStored(name string) bool { return strings.HasPrefix(name, StoredPrefix) }

// Files are the decrypted contents of a revision. The keys of the maps lack StoredPrefix.
type Files struct {
	Main  string            `json:"main"`  // name of the main configuration file in Texts
	Texts map[string][]byte `json:"texts"` // the files in the configuration language
	Data  map[string][]byte `json:"data"`  // other files that the configuration names

	// Pages and Passwords record for which purposes the revision's files were supplied. The current
	// settings cannot be trusted to say that, since the control port can change them.
	Pages     []string      `json:"pages"` // files that may be served to clients
	Passwords []PasswordUse `json:"passwords"`

	// Superseded and Edits record what the commands `edit` and `replace` have changed. Serving traffic
	// does not depend on them. Superseded is nil in a revision that was stored without it.
	Superseded map[string][]uint64 `json:"superseded,omitzero"` // by file: digests of replaced versions
	Edits      []Edit              `json:"edits,omitempty"`     // the latest changes by `edit` or `replace`

	// Earlier has, for each editable file, the digests of the superseded versions that have not been
	// current since the last `apply` that added a revision. An `apply` of such a version counts as an
	// edit, not as an outdated copy. It is nil in a revision that was stored without it.
	Earlier map[string][]uint64 `json:"earlier,omitempty"`

	// Removed has digests of the latest passwords and keys that were removed from their files, oldest
	// first. It is nil in a revision that was stored without it, as below RemovedSecretsLevel.
	Removed []uint64 `json:"removed,omitzero"`

	// CRLs are the revocation lists in force. A revision normally inherits them from the previous one,
	// even if its own files have older lists. It is nil in a revision that was stored without it.
	CRLs CRLs `json:"crls,omitzero"`
}

// RemovedSecretsLevel is the level from which a revision has Files.Removed.
const RemovedSecretsLevel Level = 13

// CRLs are the newest revocation lists, by a digest of their signer and distribution point.
type CRLs map[string]CRL

// A CRL is a revocation list whose signature has been verified. Signer and Lists are in DER.
type CRL struct {
	Signer []byte `json:"signer,omitempty"` // the signer's certificate
	// Lists has one or more revocation lists of this signer and distribution point.
	Lists []byte `json:"lists,omitempty"`

	// File replaces Signer and Lists in a stored revision, if the file of that name in Files.Data has
	// the same lists.
	File string `json:"file,omitempty"`
}

// An Edit is a change of one file of a revision.
type Edit struct {
	Revision int            `json:"revision"`
	By       string         `json:"by"`
	File     string         `json:"file"`
	Was      uint64         `json:"was,omitempty"` // the digest of the file before the edit
	Lines    map[uint64]int `json:"lines"`         // by a line's digest: how often it was added, or, if negative, removed
}

// WithFiles returns a copy of v whose services have these files.
func (v *View) WithFiles(f *Files) *View {
	with := *v
	with.Services = make([]*Service, len(v.Services))
	for i, s := range v.Services {
		with.Services[i] = new(*s)
		with.Services[i].Files = f
	}
	return &with
}

// Files returns what WithFiles was given, or nil.
func (v *View) Files() *Files {
	if len(v.Services) == 0 {
		return nil
	}
	return v.Services[0].Files
}
