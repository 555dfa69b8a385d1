package commands

import (
	"bufio"
	"context"
	"io"

	"pen/internal/config"
	"pen/state"
)

// request is one statement with everything that answering it needs.
type request struct {
	*config.Statement
	by        string
	w         *bufio.Writer
	input     io.Reader // see control.Input; may be nil
	force     bool      // it was prefixed with `cluster force`
	forwarded bool      // it comes from another node, see forwardToHolder
	ownOnly   bool      // the forwarding node asks the other nodes itself, see askOthers

	// service is the service that the request is about, if any. It may have been removed since.
	service *state.Service
}

// A word is a command with its own handler: one that is not a setting, or whose reply needs more
// than the settings.
type word struct {
	// do carries it out. If the classic pen has the command too, the reply follows that program's. The
	// error is for the log; the peer gets only what was written.
	do        func(*Handler, context.Context, request) error
	settings  bool // refused until the replicated settings are known
	clustered bool // refused on a standalone node
}

// words is the table of all such commands, including the subcommands of `cluster`.
var words = map[string]word{
	"acl":          {do: (*Handler).accessList},
	"apply":        {do: (*Handler).upload},
	"bans":         {do: (*Handler).bans, settings: true},
	"certificates": {do: (*Handler).certificates, settings: true},
	"client":       {do: (*Handler).client, settings: true},
	"close":        {do: (*Handler).closeConnection},
	"conn_max":     {do: (*Handler).connMax},
	"config":       {do: (*Handler).config, settings: true},
	"connection":   {do: (*Handler).connection},
	"connections":  {do: (*Handler).connections, settings: true},
	"counters":     {do: (*Handler).counters},
	"diff":         {do: (*Handler).diff, settings: true},
	"doctor":       {do: (*Handler).examine},
	"edit":         {do: (*Handler).upload},
	"events":       {do: (*Handler).events, settings: true},
	"exit":         {do: (*Handler).exit},
	"facts":        {do: (*Handler).allFacts},
	"idlers":       {do: (*Handler).idlers},
	"include":      {do: (*Handler).include},
	"machine":      {do: (*Handler).machine},
	"rebalance":    {do: (*Handler).rebalance, settings: true},
	"recent":       {do: (*Handler).recent, settings: true},
	"reload":       {do: (*Handler).reload},
	"reopen":       {do: (*Handler).reopen},
	"replace":      {do: (*Handler).upload},
	"revert":       {do: (*Handler).revert, settings: true},
	"revisions":    {do: (*Handler).revisions, settings: true},
	"rollback":     {do: (*Handler).rollback},
	"server":       {do: (*Handler).server},
	"servers":      {do: (*Handler).servers, settings: true},
	"services":     {do: (*Handler).services, settings: true},
	"socket":       {do: (*Handler).socket},
	"status":       {do: (*Handler).status},
	"unban":        {do: (*Handler).unbanned},
	"upgrade":      {do: (*Handler).upgrade},
	"write":        {do: (*Handler).write, settings: true},

	"cluster":          {do: (*Handler).clusterTable, clustered: true},
	"cluster backup":   {do: (*Handler).backup, settings: true},
	"cluster close":    {do: (*Handler).closeDrain, clustered: true},
	"cluster diff":     {do: (*Handler).diff, settings: true},
	"cluster digest":   {do: (*Handler).digest, settings: true, clustered: true},
	"cluster drain":    {do: (*Handler).drain, clustered: true},
	"cluster json":     {do: (*Handler).clusterJSON, clustered: true},
	"cluster level":    {do: (*Handler).raiseLevel, settings: true},
	"cluster log":      {do: (*Handler).changes, settings: true, clustered: true},
	"cluster recover":  {do: (*Handler).recover, clustered: true},
	"cluster rehearse": {do: (*Handler).rehearse, clustered: true},
	"cluster remove":   {do: (*Handler).remove, clustered: true},
	"cluster restore":  {do: (*Handler).restore},
	"cluster revert":   {do: (*Handler).revert, settings: true},
	"cluster takeover": {do: (*Handler).takeover, clustered: true},
	"cluster transfer": {do: (*Handler).transfer, clustered: true},
	"cluster undrain":  {do: (*Handler).undrain, clustered: true, settings: true},
}

// word finds the command of a request.
func (r request) word() word { return words[r.name()] }

// name returns the request's keyword, followed by the subcommand for `cluster`.
func (r request) name() string {
	name := r.Keyword.Name
	if name == "cluster" && len(r.Args) > 0 {
		name += " " + r.Args[0].Text
	}
	return name
}

// arg returns argument i, or "". The subcommand of `cluster` does not count as an argument.
func (r request) arg(i int) string {
	if r.Keyword.Name == "cluster" {
		i++
	}
	if i >= len(r.Args) {
		return ""
	}
	return r.Args[i].Text
}

// nodeAndCheck returns the arguments `[NODE] [check]`.
func (r request) nodeAndCheck() (node string, check bool) {
	if r.arg(0) == "check" {
		return "", true
	}
	return r.arg(0), r.arg(1) == "check"
}

// intArg returns the first argument, or 0.
func (r request) intArg() int {
	if len(r.Args) == 0 {
		return 0
	}
	return r.Args[0].Int
}
