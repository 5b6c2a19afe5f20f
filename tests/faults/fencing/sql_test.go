package fencing

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestClaimsAboutPostgreSQL(t *testing.T) {
	const codeSerialization = "40001"
	server := startPostgres(t)

	// wantCheck takes slots and a token in SQL syntax.
	wantCheck := func(t *testing.T, conn *connection, slots, token, want string) {
		t.Helper()
		wantOutcome(t, conn, fmt.Sprintf("SELECT check_token('report', %s, %s)", slots, token), want)
	}

	t.Run("table of tokens", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		for _, row := range tableOfTokens(t) {
			wantCheck(t, conn, "'{"+row.slot+"}'", row.token, row.outcome)
		}
	})

	t.Run("several slots", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		wantCheck(t, conn, "'{0,1}'", "110", "accepted")
		wantCheck(t, conn, "'{1}'", "101", "rejected")
		wantCheck(t, conn, "'{1,2}'", "109", "rejected")
		wantCheck(t, conn, "'{2}'", "102", "accepted") // the rejected check has not raised slot 2
	})

	// The TypeScript library reports the slots 0, 1 and 2 like this. As a list, it would leave out slot 1.
	t.Run("ranges", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		_, err := conn.ExecContext(t.Context(), "SELECT check_token('report', '{{0,2}}', 110)")
		if err == nil || !strings.Contains(err.Error(), "got the ranges {{0,2}}") || errorCode(err) == codeStale {
			t.Errorf("got %v, want an error that names the ranges, and is not %s", err, codeStale)
		}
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
			d := server.setUp(t)
			stale := connect(t, d)
			successor := connect(t, d)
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

func TestClaimsAboutMariaDB(t *testing.T) {
	server := startMariaDB(t).(*mariaDB)
	const noTimeout = "SET SESSION idle_transaction_timeout = 0" // for transactions that wait for another connection
	const write = "UPDATE report SET items = '[2]' WHERE slot = 0"
	const read = "SELECT items FROM report WHERE slot = 0"
	check := func(slot, token any) string { return fmt.Sprintf("CALL check_token('report', %v, %v)", slot, token) }

	// wantCheck runs the check in a transaction of its own.
	wantCheck := func(t *testing.T, conn *connection, slot, token any, want string) {
		t.Helper()
		execute(t, conn, "BEGIN")
		wantOutcome(t, conn, check(slot, token), want)
		execute(t, conn, "COMMIT")
	}

	// The table's last row is the second check of a valid token, which changes no row.
	t.Run("table of tokens", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		for _, row := range tableOfTokens(t) {
			wantCheck(t, conn, row.slot, row.token, row.outcome)
		}
	})

	t.Run("several slots", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		wantCheck(t, conn, 2, 110, "accepted")

		execute(t, conn, "BEGIN", check(1, 109))
		wantOutcome(t, conn, check(2, 109), "rejected")
		execute(t, conn, "COMMIT")
		wantCheck(t, conn, 1, 102, "accepted") // the rejected holder has not raised slot 1
	})

	t.Run("no permit", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		wantCheck(t, conn, "NULL", 100, "rejected")
		wantCheck(t, conn, 0, "NULL", "rejected")
	})

	t.Run("capacity changes", func(t *testing.T) {
		conn := connect(t, server.setUp(t))
		wantCheck(t, conn, 4, 231, "rejected")

		execute(t, conn, guideStatements(t, "Before raising the capacity")...)
		wantCheck(t, conn, 4, 229, "rejected")
		wantCheck(t, conn, 4, 231, "accepted")

		execute(t, conn, guideStatements(t, "After lowering the capacity")...)
		wantCheck(t, conn, 2, 232, "rejected")
		wantCheck(t, conn, 1, 233, "accepted")
	})

	// In these cases, a stale holder overlooks the error of its check, writes item 2, and commits.
	fence := mariaDBScript(t)
	withoutHandler := regexp.MustCompile(`(?s)DECLARE EXIT HANDLER.*?END;`).ReplaceAllString(fence, "")
	for _, c := range []struct {
		name   string
		fence  string
		locked bool // the successor has not committed yet, so the check times out
		want   string
	}{
		{name: "overlooked rejection", fence: fence, want: "[]"},
		{name: "overlooked timeout", fence: fence, locked: true, want: "[]"},
		{name: "overlooked rejection without the handler", fence: withoutHandler, want: "[2]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := server.setUpWith(t, c.fence)
			stale := connect(t, d)
			successor := connect(t, d)
			execute(t, successor, noTimeout, "BEGIN", check(0, 105))
			if !c.locked {
				execute(t, successor, "COMMIT")
			}

			execute(t, stale, "SET SESSION innodb_lock_wait_timeout = 1", "BEGIN")
			if _, err := stale.ExecContext(t.Context(), check(0, 100)); err == nil {
				t.Fatal("the check has succeeded")
			}
			stale.ExecContext(t.Context(), write) // the read below shows what became of it
			execute(t, stale, "COMMIT")

			if got := lastResult(t, stale, []string{read}); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}

	// In these cases, a stale holder commits item 2 between its successor's first SELECT and its check.
	const repeatableRead = "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ"
	for _, c := range []struct {
		name     string
		settings []string // after those of the guide
		read     string
		want     string
	}{
		{name: "early SELECT", read: read, want: "[2]"},
		{name: "early SELECT at repeatable read", settings: []string{repeatableRead}, read: read, want: "[]"},
		{name: "early SELECT and a locking read", settings: []string{repeatableRead}, read: read + " FOR UPDATE", want: "[2]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := server.setUp(t)
			d.Settings = slices.Concat(d.Settings, c.settings, []string{noTimeout})
			stale := connect(t, d)
			successor := connect(t, d)

			execute(t, successor, "BEGIN", "SELECT items FROM report WHERE slot = 1")
			execute(t, stale, "BEGIN", check(0, 100), write, "COMMIT")
			execute(t, successor, check(0, 105))

			if got := lastResult(t, successor, []string{c.read}); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// tokenRow is a row of the guide's table of tokens.
type tokenRow struct {
	token   string
	slot    string
	outcome string
}

func tableOfTokens(t *testing.T) []tokenRow {
	t.Helper()
	var rows []tokenRow
	for _, match := range regexp.MustCompile(`(?m)^\| (\d+) \| (\d+) \| \**(accepted|rejected)`).FindAllStringSubmatch(readGuide(t), -1) {
		rows = append(rows, tokenRow{token: match[1], slot: match[2], outcome: match[3]})
	}
	if len(rows) == 0 {
		t.Fatal("the guide has no table of tokens")
	}
	return rows
}

// wantOutcome runs a statement that calls check_token. want is "accepted" or "rejected".
func wantOutcome(t *testing.T, conn *connection, check, want string) {
	t.Helper()
	_, err := conn.ExecContext(t.Context(), check)

	got := "accepted"
	if errorCode(err) == codeStale {
		got = "rejected"
	} else if err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("%s was %s, want it %s", check, got, want)
	}
}

// lastResult runs statements that each return one text. It returns the last text, or the code of the first error.
func lastResult(t *testing.T, conn *connection, statements []string) string {
	var result string
	for _, statement := range statements {
		if err := conn.QueryRowContext(t.Context(), statement).Scan(&result); err != nil {
			return errorCode(err)
		}
	}
	return result
}
