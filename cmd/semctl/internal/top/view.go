package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"
	"github.com/charmbracelet/x/ansi"

	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// View implements [tea.Model].
func (m *model) View() tea.View {
	content := m.header() + "\n" + m.table.View() + "\n" + m.footer()
	view := tea.NewView(lipgloss.NewStyle().MaxWidth(m.width).MaxHeight(m.height).Render(content))
	view.AltScreen = true
	view.WindowTitle = "semctl top"
	return view
}

func (m *model) header() string { return m.summary() + "\n" + m.servers() + "\n" + m.notice() }

// summary describes the open semaphore, or all of them.
func (m *model) summary() string {
	title := lipgloss.NewStyle().Bold(true).Render(termtext.Quote(cmp.Or(m.location.semaphore, "semctl top")))
	if m.paused {
		title += paint(ansi.Yellow, " (paused)")
	}

	i := slices.IndexFunc(m.snapshot.semaphores, func(s semaphore) bool { return s.Name == m.location.semaphore })
	if i >= 0 {
		return title + describe(m.snapshot.semaphores[i])
	}

	var held, waiting int64
	for _, s := range m.snapshot.semaphores {
		held += s.InUse
		waiting += s.Waiters
	}
	return fmt.Sprintf("%s   semaphores: %d   held: %d   waiting: %d   sort: %s",
		title, len(m.snapshot.semaphores), held, waiting, sortOrders()[m.order].title)
}

// describe returns what follows the name of the open semaphore.
func describe(s semaphore) string {
	text := fmt.Sprintf("   %s   waiting: %d", formatUsage(s), s.Waiters)
	if s.Waiters > 0 {
		text += " (" + termtext.Quote(string(s.WaitReason)) + ")"
	}
	if s.NextStart > 0 {
		text += paint(ansi.Yellow, "   next start in "+termtext.FormatDuration(s.NextStart))
	}
	if s.Settings.Budget != nil {
		text += "   budget: " + formatBudget(s.Settings.Budget, s.BudgetAvailable)
	}
	return text + fmt.Sprint("   expired: ", s.Counters.Expirations)
}

// servers lists the nodes of the cluster and the configured addresses.
func (m *model) servers() string {
	var parts []string
	for _, n := range m.snapshot.nodes {
		text := termtext.Quote("● " + cmp.Or(n.Text("label"), n.Text("address")) + " " + n.Text("role"))
		switch n.Text("role") {
		case "leader":
			text = paint(ansi.Green, text)
		case "unreachable":
			text = paint(ansi.Red, text)
		}
		parts = append(parts, text)
	}
	return strings.Join(append(parts, strings.Join(m.client.Addrs(), ",")), "   ")
}

// notice explains why the table is stale, filtered, empty or incomplete.
func (m *model) notice() string {
	loaded := !m.snapshot.takenAt.IsZero()
	showsAll := m.location.screen == semaphoresScreen
	filtered := m.filter.Focused() || m.filter.Value() != ""

	switch {
	case m.err != nil:
		text := termtext.Quote(m.err.Error())
		if loaded {
			text = "last update " + m.snapshot.takenAt.Format(time.TimeOnly) + ": " + text
		}
		return paint(ansi.Red, text)
	case showsAll && filtered:
		return m.filter.View()
	case !loaded || m.snapshot.location != m.location:
		return "loading…"
	case len(m.rows) == 0 && showsAll:
		return "no semaphores"
	case len(m.rows) == 0:
		return "no holders or waiters"
	case len(m.snapshot.semaphores) == int(m.cfg.Limit):
		return "reached --limit; there may be more semaphores"
	}
	return ""
}

func (m *model) footer() string {
	if m.message != "" {
		return lipgloss.NewStyle().Foreground(ansi.Yellow).Width(m.width).Render(m.message)
	}
	return m.help.View(m)
}

func paint(color ansi.BasicColor, text string) string {
	return ansi.Style{}.ForegroundColor(color).Styled(text)
}
