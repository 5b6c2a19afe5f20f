package docs

import (
	"cmp"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/docpage"
)

// readme has no directives, because many people read its source. They are in readmeBlocks.
const readme = "README.md"

// readmeBlocks has an entry for each block of the README, in order.
var readmeBlocks = []struct {
	begins     string       // identifies the block
	prepare    string       // shell commands for what the prose before the block asks of the reader
	kind       docpage.Kind // if a directive selects it
	directives map[string]string
}{
	{begins: "make demo", kind: docpage.Skip}, // .ci/run runs both commands
	{begins: "make run", kind: docpage.Serves, directives: map[string]string{"serves": "7360"}},
	{begins: "$ export PATH", directives: map[string]string{"retry": "", "varies": "1s"}},
	{
		begins:     "import semserver",
		prepare:    "python3 -m venv .venv\nsource .venv/bin/activate\npip install ./sdk/python",
		directives: map[string]string{"prints": "api 1/5"},
	},
	{begins: "$ redis-cli -p 7360 SEM.ACQUIRE"},
	{begins: "docker build", kind: docpage.Skip}, // tests/deploy/image.sh runs the image
	{begins: "for i in 1 2 3", directives: map[string]string{"prints": "granted"}},
	{begins: "bin/semserver --redis", prepare: "wait\nstart_redis", kind: docpage.Serves, directives: map[string]string{"serves": "7360"}},
	{begins: "$ redis-cli -p 7360 SEM.CREATE", directives: map[string]string{"retry": ""}},
}

// withReadmeDirectives returns the blocks of the README as if it had its directives.
func withReadmeDirectives(t *testing.T, blocks []docpage.Block) []docpage.Block {
	t.Helper()
	if len(blocks) != len(readmeBlocks) {
		t.Fatalf("%s has %d blocks, and readmeBlocks has %d", readme, len(blocks), len(readmeBlocks))
	}

	var steps []docpage.Block
	for i, b := range blocks {
		entry := readmeBlocks[i]
		if !strings.HasPrefix(b.Text, entry.begins) {
			t.Fatalf("%s:%d: readmeBlocks expects a block that begins with %q", readme, b.Line, entry.begins)
		}
		if entry.prepare != "" {
			steps = append(steps, docpage.Block{Line: b.Line - 1, Kind: docpage.Program, Language: "sh", Text: entry.prepare})
		}
		b.Kind = cmp.Or(entry.kind, b.Kind)
		b.Directives = entry.directives
		steps = append(steps, b)
	}
	return steps
}
