package daemon

// The rows of the keywords that edit or answer HTTP requests.
func init() {
	keywordRows = append(keywordRows, []keywordRow{
		{add: "redirect to https://a.test", change: "redirect to https://b.test 301", with: "http", except: newLevel},
		{add: "respond 404", change: "respond 410", with: "http", except: newLevel},
		{add: "cookie a", change: "cookie b", with: "http", except: newLevel},
		{add: "header request set A b c", change: "header response add A d", with: "http", except: newLevel},
		{add: "route a.test/a a strip", change: "route b.test/b b strip", with: "http / " + withOthers, except: newLevel},
		{add: "response_timeout 7", change: "response_timeout 0.5", with: "http", except: newLevel},
	}...)
}
