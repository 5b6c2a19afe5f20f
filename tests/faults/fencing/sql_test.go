package fencing

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestClaimsOfTheGuide(t *testing.T) {
	server := startPostgres(t)

	t.Run("table of tokens", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		rows := regexp.MustCompile(`(?m)^\| (\d+) \| (\d+) \| \**(accepted|rejected)`).FindAllStringSubmatch(readGuide(t), -1)
		if len(rows) == 0 {
			t.Fatal("the guide has no such table")
		}
		for _, row := range rows {
			wantCheck(t, conn, "'{"+row[2]+"}'", row[1], row[3])
		}
	})

	t.Run("several slots", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		wantCheck(t, conn, "'{0,1}'", "110", "accepted")
		wantCheck(t, conn, "'{1}'", "101", "rejected")
		wantCheck(t, conn, "'{1,2}'", "109", "rejected")
		wantCheck(t, conn, "'{2}'", "102", "accepted") // the rejected check has not raised slot 2
	})

	t.Run("no permit", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		wantCheck(t, conn, "'{}'", "100", "rejected")
		wantCheck(t, conn, "NULL", "100", "rejected")
		wantCheck(t, conn, "'{0}'", "NULL", "rejected")
	})

	t.Run("capacity changes", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		wantCheck(t, conn, "'{4}'", "231", "rejected")

		execute(t, conn, guideSQL(t, "Before raising the capacity"))
		wantCheck(t, conn, "'{4}'", "229", "rejected")
		wantCheck(t, conn, "'{4}'", "231", "accepted")

		execute(t, conn, guideSQL(t, "After lowering the capacity"))
		wantCheck(t, conn, "'{2}'", "232", "rejected")
		wantCheck(t, conn, "'{1}'", "233", "accepted")
	})

	// In these cases, a successor's check waits for a stale holder, which then commits item 2.
	const check = "SELECT check_token('report', '{0}', 105)"
	const read = "SELECT items::text FROM report WHERE slot = 0"
	for _, c := range []struct {
		name       string
		isolation  string
		statements []string
		want       string // the last result, or an error code
	}{
		{"read after the check", "READ COMMITTED", []string{check, read}, "{2}"},
		{"read with the check", "READ COMMITTED", []string{read + " AND (" + check + ") IS NOT NULL"}, "{}"},
		{"repeatable read", "REPEATABLE READ", []string{check, read}, codeSerialization},
		{"serializable", "SERIALIZABLE", []string{check, read}, codeSerialization},
	} {
		t.Run(c.name, func(t *testing.T) {
			database := server.setUp(t)
			stale := connect(t, database)
			successor := connect(t, database)
			execute(t, stale, "BEGIN; SELECT check_token('report', '{0}', 100); UPDATE report SET items = '{2}' WHERE slot = 0")
			execute(t, successor, "BEGIN ISOLATION LEVEL "+c.isolation)

			result := make(chan string, 1)
			go func() { result <- lastResult(t, successor, c.statements) }()
			testutil.Until(t, "the successor waits for the lock", func() bool {
				return lastResult(t, stale, []string{"SELECT count(*)::text FROM pg_locks WHERE NOT granted"}) == "1"
			})
			execute(t, stale, "COMMIT")

			if got := <-result; got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// wantCheck calls check_token with slots and a token in SQL syntax. want is "accepted" or "rejected".
func wantCheck(t *testing.T, conn *pgx.Conn, slots, token, want string) {
	t.Helper()
	_, err := conn.Exec(t.Context(), fmt.Sprintf("SELECT check_token('report', %s, %s)", slots, token))

	got := "accepted"
	if errorCode(err) == codeStale {
		got = "rejected"
	} else if err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("token %s in slots %s was %s, want it %s", token, slots, got, want)
	}
}

// lastResult runs statements that each return one text. It returns the last text, or the code of the first error.
func lastResult(t *testing.T, conn *pgx.Conn, statements []string) string {
	var result string
	for _, statement := range statements {
		if err := conn.QueryRow(t.Context(), statement).Scan(&result); err != nil {
			return errorCode(err)
		}
	}
	return result
}
