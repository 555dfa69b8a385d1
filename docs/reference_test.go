package docs_test

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// metricPrefixes are what these functions put before the names of their metrics.
var metricPrefixes = map[string]string{
	"serverMetrics":  "pen_server_",
	"collectMetrics": "pen_cluster_",
	"memberMetrics":  "pen_cluster_",
}

var (
	metricName = regexp.MustCompile(`^(%v)?[a-z_][a-z0-9_]*(%v)?$`)
	metricHelp = regexp.MustCompile(`^[A-Z].* .*\.$`)
)

// metricTables returns the reference's tables of counters and of the other metrics. They come from
// the source, because no single node reports all of them.
func metricTables(t *testing.T) (counters, metrics string) {
	t.Helper()
	rows := map[string]string{}
	for _, file := range projectFiles(t, ".go") {
		if !strings.HasPrefix(file, "internal/") || strings.HasSuffix(file, "_test.go") || !strings.Contains(read(t, "../"+file), `"pen/internal/admin/metrics"`) {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), "../"+file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range parsed.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok {
				maps.Copy(rows, metricsOf(f))
			}
		}
	}
	counters, metrics = "| counter | meaning |\n| --- | --- |\n", "| metric | meaning |\n| --- | --- |\n"
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		if row := fmt.Sprintf("| `%s` | %s |\n", name, rows[name]); strings.HasPrefix(name, "pen_") {
			metrics += row
		} else {
			counters += row
		}
	}
	return counters, metrics
}

// metricsOf returns the help text of each metric that f reports. A metric is a call or a struct
// literal that has a name and a whole sentence.
func metricsOf(f *ast.FuncDecl) map[string]string {
	found, constants := map[string]string{}, map[string]string{}
	for n := range ast.Preorder(f) {
		var values []ast.Expr
		switch n := n.(type) {
		case *ast.ValueSpec:
			if len(n.Values) == 1 {
				constants[n.Names[0].Name] = format(n.Values[0])
			}
		case *ast.CallExpr:
			values = n.Args
		case *ast.CompositeLit:
			values = n.Elts
		}
		name, help := nameAndHelp(values, constants)
		switch suffix, perLog := strings.CutPrefix(name, "%v"); {
		case name == "" || help == "":
		case perLog:
			found["access_log"+suffix], found["request_log"+suffix] = help, help
		default:
			found[metricPrefixes[f.Name.Name]+strings.Replace(name, "%v", "...", 1)] = help
		}
	}
	return found
}

func nameAndHelp(values []ast.Expr, constants map[string]string) (name, help string) {
	for _, value := range values {
		text := format(value)
		switch value := value.(type) {
		case *ast.KeyValueExpr:
			text = format(value.Value)
		case *ast.Ident:
			text = constants[value.Name]
		}
		if metricName.MatchString(text) {
			name = cmp.Or(name, text)
		} else if metricHelp.MatchString(text) {
			help = text
		}
	}
	return name, help
}
