package fencing

import (
	"os"
	"slices"
	"strings"
	"testing"
)

const guidePath = "docs/guides/fencing.md"

func readGuide(t *testing.T) string {
	t.Helper()
	guide, err := os.ReadFile(guidePath)
	if err != nil {
		t.Fatal(err)
	}
	return string(guide)
}

// mariaDBScript returns the script that the guide links to. It creates the tables and the check.
func mariaDBScript(t *testing.T) string {
	t.Helper()
	script, err := os.ReadFile("examples/fencing/mysql.sql")
	if err != nil {
		t.Fatal(err)
	}
	return string(script)
}

// guideSQL returns the guide's block of SQL that begins with this comment.
func guideSQL(t *testing.T, comment string) string {
	t.Helper()
	_, rest, found := strings.Cut(readGuide(t), "```sql\n-- "+comment+"\n")
	if !found {
		t.Fatalf("%s has no SQL that begins with the comment %q", guidePath, comment)
	}
	block, _, _ := strings.Cut(rest, "```")
	return block
}

// guideStatements returns the statements of a block.
func guideStatements(t *testing.T, comment string) []string {
	t.Helper()
	return strings.Split(strings.TrimSuffix(guideSQL(t, comment), ";\n"), ";\n")
}

// withoutCheck returns a transaction without its token check.
func withoutCheck(statements []string) []string {
	return slices.DeleteFunc(slices.Clone(statements), func(statement string) bool {
		return strings.Contains(statement, "check_token")
	})
}
