package top

import (
	"context"
	"strings"

	"charm.land/bubbles/v2/key"
	tea "charm.land/bubbletea/v2"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/termtext"
)

// keyMap holds the keys of the view. The table handles navigation.
type keyMap struct {
	open, back, groups, remove, filter, sort, reverse, pause, help, quit key.Binding
}

func newKeyMap() keyMap {
	bind := func(description string, keys ...string) key.Binding {
		return key.NewBinding(key.WithKeys(keys...), key.WithHelp(keys[0], description))
	}
	return keyMap{
		open:    bind("details", "enter", "right"),
		back:    bind("back", "esc", "left"),
		groups:  bind("groups", "tab"),
		remove:  bind("release or cancel", "x", "delete"),
		filter:  bind("filter", "/"),
		sort:    bind("sort", "s"),
		reverse: bind("reverse", "r"),
		pause:   bind("pause", "p"),
		help:    bind("help", "?"),
		quit:    bind("quit", "q"),
	}
}

// ShortHelp implements help.KeyMap.
func (m *model) ShortHelp() []key.Binding {
	k := m.keys
	if m.showGroups {
		return []key.Binding{k.quit, k.help, k.back, k.pause}
	}
	if m.open != "" {
		return []key.Binding{k.quit, k.help, k.back, k.groups, k.remove, k.pause}
	}
	return []key.Binding{k.quit, k.help, k.open, k.filter, k.sort, k.reverse, k.pause}
}

// FullHelp implements help.KeyMap.
func (m *model) FullHelp() [][]key.Binding {
	return append([][]key.Binding{m.ShortHelp()}, m.table.KeyMap.FullHelp()...)
}

func (m *model) handleKey(msg tea.KeyPressMsg) (cmd tea.Cmd) {
	confirm := m.confirm
	m.message, m.confirm = "", nil
	switch k := m.keys; {
	case msg.String() == "ctrl+c":
		return tea.Quit
	case confirm != nil:
		if strings.EqualFold(msg.String(), "y") {
			return confirm
		}
	case m.filter.Focused():
		return m.editFilter(msg)
	case key.Matches(msg, k.quit):
		return tea.Quit
	case key.Matches(msg, k.help):
		m.help.ShowAll = !m.help.ShowAll
	case key.Matches(msg, k.pause):
		if m.paused = !m.paused; !m.paused {
			return m.refresh()
		}
	case key.Matches(msg, k.groups) && m.open != "", key.Matches(msg, k.back) && m.showGroups:
		m.showGroups, m.snapshot.open = !m.showGroups, ""
		return m.refresh()
	case key.Matches(msg, k.back) && m.open != "":
		m.open, m.selected = "", m.open
		return m.refresh()
	case key.Matches(msg, k.back):
		m.filter.Reset()
	case key.Matches(msg, k.filter) && m.open == "":
		return m.filter.Focus()
	case key.Matches(msg, k.sort):
		m.order, m.reversed = (m.order+1)%len(sortOrders()), false
	case key.Matches(msg, k.reverse):
		m.reversed = !m.reversed
	case len(m.rows) == 0:
	case key.Matches(msg, k.open) && m.open == "":
		m.open, m.selected = m.selected, ""
		m.snapshot.holders, m.snapshot.waiters, m.snapshot.groups = nil, nil, nil
		return m.refresh()
	case key.Matches(msg, k.remove) && m.open != "" && !m.showGroups:
		m.askToRemove(m.table.Cursor())
	default:
		m.table, cmd = m.table.Update(msg)
		m.selected = m.rows[m.table.Cursor()].id
	}
	return cmd
}

func (m *model) editFilter(msg tea.KeyPressMsg) (cmd tea.Cmd) {
	switch msg.Code {
	case tea.KeyEscape:
		m.filter.Reset()
		m.filter.Blur()
	case tea.KeyEnter:
		m.filter.Blur()
	default:
		m.filter, cmd = m.filter.Update(msg)
	}
	return cmd
}

// askToRemove asks whether to release the holder, or cancel the waiter, in row i. The action applies
// to the grant that is on the screen now, even if the table changes before the user answers.
func (m *model) askToRemove(i int) {
	ctx, name, holder := context.Background(), m.open, m.rows[i].id
	remove := func() (client.Removal, error) { return m.client.Cancel(ctx, name, holder) }
	m.message = "Remove " + termtext.Quote(holder) + " from the queue? [y/N]"
	if i < len(m.snapshot.holders) {
		token := m.snapshot.holders[i].Token
		if token <= 0 { // holders that use Redis directly have no token
			token = client.AnyToken
		}
		remove = func() (client.Removal, error) { return m.client.Release(ctx, name, holder, token) }
		m.message = "Release " + termtext.Quote(holder) + "? It may still be running. [y/N]"
	}
	m.confirm = func() tea.Msg {
		switch result, err := remove(); {
		case err != nil:
			return resultMsg(termtext.Quote(err.Error()))
		case result == client.NotFound:
			return resultMsg("Nothing removed: the entry was out of date.")
		}
		return resultMsg("Removed " + termtext.Quote(holder) + ".")
	}
}
