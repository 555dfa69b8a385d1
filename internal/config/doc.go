// Package config implements pen's configuration language. One table of keywords (keyword_table.go)
// defines the lines of a configuration file, the commands of the control port, the arguments of -O
// and the long options. The parsers, the help, the completion scripts and the manual pages are
// all derived from that table. Whether settings that parse also make sense is for package checks.
//
// There are two parsers. Files and long options are parsed strictly: every error is reported with its
// position, what was expected and what was probably meant, and a text with an error changes nothing. -O
// is parsed leniently, as by the original pen: numbers as by C's atoi, surplus words ignored,
// rejections mostly silent. The control port uses both: it keeps the original's replies, but rejects
// what the original would have misread or silently ignored.
//
// Only Save and SaveSecret change anything. Host names are resolved by a Resolver that the caller
// supplies, and changes are returned as state.Ops for the caller to propose.
package config
