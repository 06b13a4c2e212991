//go:build unix

package e2e

import "testing"

func TestListsPage(t *testing.T) {
	t.Parallel()
	wantMatches(t, newShell(t).run(shellBlocks(t, "docs/guides/lists.md")), `\ns1 +approve `, `\ns2 +review +abroad `,
		`\ns3 +decline +throwaway `, `\nplaces .*"BR"`, `\ns4 +decline +block_list `, `\ns5 +approve +allow_list `)
}

func TestMistakesPage(t *testing.T) {
	t.Parallel()
	wantMatches(t, newShell(t).run(shellBlocks(t, "docs/guides/mistakes.md")), ` spent +900\n`, `retracted 2 events`,
		` spent +5100\n`, `the file of version 1`)
}

func TestWebhooksPage(t *testing.T) {
	t.Parallel()
	needWebhookTools(t)
	wantMatches(t, newShell(t).run(shellBlocks(t, "docs/guides/webhooks.md")),
		`"accepted":1.*\n.*"duplicates":1.*\n.*"ignored":1`, ` spent +900\n`)
}
