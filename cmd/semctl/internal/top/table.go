package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"charm.land/bubbles/v2/table"
	"charm.land/lipgloss/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

const (
	barWidth     = 8
	minNameWidth = 12
)

// row is a table row, with the semaphore name, holder ID or group that it shows.
type row struct {
	id    string
	cells table.Row
}

// sortOrder sorts semaphores by descending weight, and then by name.
type sortOrder struct {
	title  string
	weight func(semaphore) float64
}

func sortOrders() []sortOrder {
	return []sortOrder{
		{"usage", semaphore.usage},
		{"waiters", func(s semaphore) float64 { return float64(s.Waiters) }},
		{"oldest wait", func(s semaphore) float64 { return float64(s.OldestWait) }},
		{"grants", func(s semaphore) float64 { return s.grantRate }},
		{"name", func(semaphore) float64 { return 0 }},
	}
}

func newTable() table.Model {
	cell := lipgloss.NewStyle().PaddingRight(1)
	// Colors inside a row would end its highlight early.
	selected := lipgloss.NewStyle().Reverse(true).Transform(ansi.Strip)
	return table.New(table.WithFocused(true), table.WithStyles(table.Styles{Header: cell.Bold(true), Cell: cell, Selected: selected}))
}

// fillTable rebuilds the table from the snapshot, and keeps the cursor on the selected row.
func (m *model) fillTable() {
	var columns []table.Column
	switch {
	case m.open == "":
		columns, m.rows = m.overview()
	case m.showGroups:
		columns, m.rows = m.groups()
	default:
		columns, m.rows = m.details()
	}
	spare := m.width
	for _, c := range columns {
		spare -= c.Width + 1
	}
	columns[0].Width = max(minNameWidth, spare)

	cells, cursor := make([]table.Row, len(m.rows)), m.table.Cursor()
	for i, r := range m.rows {
		if cells[i] = r.cells; r.id == m.selected {
			cursor = i
		}
	}
	if len(columns) != len(m.table.Columns()) {
		m.table.SetRows(nil) // SetColumns renders the old rows
	}
	m.table.SetColumns(columns)
	m.table.SetRows(cells)
	m.table.SetWidth(m.width)
	m.table.SetHeight(max(2, m.height-lipgloss.Height(m.header())-lipgloss.Height(m.footer())))
	if len(m.rows) > 0 {
		m.table.SetCursor(cursor)
		m.selected = m.rows[m.table.Cursor()].id
	}
}

func (m *model) overview() (_ []table.Column, rows []row) {
	filter, weight := strings.ToLower(m.filter.Value()), sortOrders()[m.order].weight
	shown := slices.DeleteFunc(slices.Clone(m.snapshot.semaphores), func(s semaphore) bool {
		return !strings.Contains(strings.ToLower(s.Name), filter)
	})
	slices.SortFunc(shown, func(a, b semaphore) int {
		return cmp.Or(cmp.Compare(weight(b), weight(a)), cmp.Compare(a.Name, b.Name))
	})
	if m.reversed {
		slices.Reverse(shown)
	}
	for _, s := range shown {
		rows = append(rows, row{s.Name, table.Row{
			termtext.Quote(s.Name), formatUsage(s), fmt.Sprint(s.Waiters),
			formatWait(s.OldestWait), formatWait(s.meanWait),
			fmt.Sprintf("%.1f", s.grantRate), fmt.Sprint(s.Counters.Expirations),
		}})
	}
	return []table.Column{
		{Title: "SEMAPHORE"}, {Title: "USAGE", Width: barWidth + 10}, {Title: "WAITERS", Width: 8}, {Title: "OLDEST", Width: 7},
		{Title: "AVG WAIT", Width: 9}, {Title: "GRANTS/S", Width: 9}, {Title: "EXPIRED", Width: 7},
	}, rows
}

// details lists the holders of the open semaphore, followed by its waiters.
func (m *model) details() (_ []table.Column, rows []row) {
	groupWidth := 0 // hides the column unless a row has a group
	add := func(holder, group, state string, permits int64, age, remaining time.Duration, label string) {
		if group != "" {
			groupWidth = m.width / 7
		}
		rows = append(rows, row{holder, table.Row{
			termtext.Quote(holder), formatGroup(group), state, fmt.Sprint(permits),
			termtext.FormatDuration(age), termtext.FormatDuration(remaining), termtext.Quote(label),
		}})
	}
	for _, h := range m.snapshot.holders {
		add(h.Holder, h.Group, paint(ansi.Green, fmt.Sprint("slot ", h.Slot)), h.Permits, h.Held, h.Remaining, h.Label)
	}
	positions := map[string]int{} // by group
	for _, w := range m.snapshot.waiters {
		positions[w.Group]++
		add(w.Holder, w.Group, paint(ansi.Yellow, fmt.Sprint("queued #", positions[w.Group])), w.Permits, w.Waited, w.Remaining, w.Label)
	}
	return []table.Column{
		{Title: "HOLDER"}, {Title: "GROUP", Width: groupWidth}, {Title: "STATE", Width: 12}, {Title: "PERMITS", Width: 8}, {Title: "AGE", Width: 7},
		{Title: "EXPIRES", Width: 8}, {Title: "LABEL", Width: m.width/4 - groupWidth/2},
	}, rows
}

// groups lists the groups of the open semaphore, the busiest first.
func (m *model) groups() (_ []table.Column, rows []row) {
	sorted := slices.SortedFunc(slices.Values(m.snapshot.groups), func(a, b client.GroupInfo) int {
		return cmp.Or(cmp.Compare(b.InUse, a.InUse), cmp.Compare(b.Waiters, a.Waiters), cmp.Compare(a.Group, b.Group))
	})
	for _, g := range sorted {
		limit := fmt.Sprint(g.Limit)
		if g.Limit == client.NoLimit {
			limit = "none"
		} else if g.InUse >= g.Limit {
			limit = paint(ansi.Yellow, limit)
		}
		rows = append(rows, row{g.Group, table.Row{formatGroup(g.Group), fmt.Sprint(g.InUse), fmt.Sprint(g.Waiters), limit, fmt.Sprint(g.Weight)}})
	}
	return []table.Column{
		{Title: "GROUP"}, {Title: "IN USE", Width: 8}, {Title: "WAITERS", Width: 8}, {Title: "LIMIT", Width: 8}, {Title: "WEIGHT", Width: 8},
	}, rows
}

func formatGroup(name string) string { return termtext.Quote(cmp.Or(name, "-")) }

// formatUsage draws a bar that is green below the capacity, yellow at it, and red above it.
func formatUsage(s semaphore) string {
	usage, color := s.usage(), ansi.Green
	if usage > 1 {
		color = ansi.Red
	} else if usage == 1 {
		color = ansi.Yellow
	}
	filled := int(min(1, usage)*barWidth + 0.5)
	text := fmt.Sprintf("%s%s %d/%d", paint(color, strings.Repeat("█", filled)), strings.Repeat("░", barWidth-filled),
		s.InUse, s.Capacity)
	if n := s.Quarantined; n > 0 {
		text += fmt.Sprintf("+%dq", n)
	}
	return text
}

func formatWait(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return termtext.FormatDuration(d)
}
