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
	open    key.Binding
	back    key.Binding
	groups  key.Binding
	remove  key.Binding
	filter  key.Binding
	sort    key.Binding
	reverse key.Binding
	pause   key.Binding
	help    key.Binding
	quit    key.Binding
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
	switch m.location.screen {
	case holdersScreen:
		return []key.Binding{k.quit, k.help, k.back, k.groups, k.remove, k.pause}
	case groupsScreen:
		return []key.Binding{k.quit, k.help, k.back, k.pause}
	default:
		return []key.Binding{k.quit, k.help, k.open, k.filter, k.sort, k.reverse, k.pause}
	}
}

// FullHelp implements help.KeyMap.
func (m *model) FullHelp() [][]key.Binding {
	return append([][]key.Binding{m.ShortHelp()}, m.table.KeyMap.FullHelp()...)
}

func (m *model) handleKey(msg tea.KeyPressMsg) tea.Cmd {
	if msg.String() == "ctrl+c" {
		return tea.Quit
	}

	// Any key dismisses the message, and answers a question.
	confirm := m.confirm
	m.message = ""
	m.confirm = nil
	if confirm != nil {
		if strings.EqualFold(msg.String(), "y") {
			return confirm
		}
		return nil
	}

	switch {
	case m.filter.Focused():
		return m.editFilter(msg)
	case key.Matches(msg, m.keys.quit):
		return tea.Quit
	case key.Matches(msg, m.keys.help):
		m.help.ShowAll = !m.help.ShowAll
		return nil
	case key.Matches(msg, m.keys.pause):
		return m.togglePause()
	}

	switch m.location.screen {
	case holdersScreen:
		return m.handleHoldersKey(msg)
	case groupsScreen:
		return m.handleGroupsKey(msg)
	default:
		return m.handleSemaphoresKey(msg)
	}
}

func (m *model) handleSemaphoresKey(msg tea.KeyPressMsg) tea.Cmd {
	switch {
	case key.Matches(msg, m.keys.open) && len(m.rows) > 0:
		name := m.selected
		m.selected = ""
		return m.goTo(location{screen: holdersScreen, semaphore: name})
	case key.Matches(msg, m.keys.filter):
		return m.filter.Focus()
	case key.Matches(msg, m.keys.back):
		m.filter.Reset()
	case key.Matches(msg, m.keys.sort):
		m.order = (m.order + 1) % len(sortOrders())
		m.reversed = false
	case key.Matches(msg, m.keys.reverse):
		m.reversed = !m.reversed
	default:
		return m.moveCursor(msg)
	}
	return nil
}

func (m *model) handleHoldersKey(msg tea.KeyPressMsg) tea.Cmd {
	switch {
	case key.Matches(msg, m.keys.back):
		m.selected = m.location.semaphore
		return m.goTo(location{screen: semaphoresScreen})
	case key.Matches(msg, m.keys.groups):
		return m.goTo(location{screen: groupsScreen, semaphore: m.location.semaphore})
	case key.Matches(msg, m.keys.remove) && len(m.rows) > 0:
		m.askToRemove(m.table.Cursor())
		return nil
	default:
		return m.moveCursor(msg)
	}
}

func (m *model) handleGroupsKey(msg tea.KeyPressMsg) tea.Cmd {
	if key.Matches(msg, m.keys.back, m.keys.groups) {
		return m.goTo(location{screen: holdersScreen, semaphore: m.location.semaphore})
	}
	return m.moveCursor(msg)
}

// goTo changes the screen. It keeps the snapshot's semaphores, but drops its details, which belong to the
// previous location.
func (m *model) goTo(l location) tea.Cmd {
	m.location = l
	m.snapshot.details = details{}
	return m.refresh()
}

func (m *model) togglePause() tea.Cmd {
	m.paused = !m.paused
	if m.paused {
		return nil
	}
	return m.refresh()
}

// moveCursor passes a key to the table.
func (m *model) moveCursor(msg tea.KeyPressMsg) (cmd tea.Cmd) {
	if len(m.rows) == 0 {
		return nil
	}
	m.table, cmd = m.table.Update(msg)
	m.selected = m.rows[m.table.Cursor()].id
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
	ctx := context.Background()
	name := m.location.semaphore
	holder := m.rows[i].id

	// The table lists the holders first, and then the waiters.
	isWaiter := i >= len(m.snapshot.holders)
	if isWaiter {
		m.message = "Remove " + termtext.Quote(holder) + " from the queue? [y/N]"
		m.confirm = func() tea.Msg {
			canceled, err := m.client.Cancel(ctx, name, holder)
			return describeRemoval(holder, canceled, err)
		}
		return
	}

	token := m.snapshot.holders[i].Token
	if token <= 0 { // holders that use Redis directly have no token
		token = client.AnyToken
	}
	m.message = "Release " + termtext.Quote(holder) + "? It may still be running. [y/N]"
	m.confirm = func() tea.Msg {
		result, err := m.client.ForceRelease(ctx, name, holder, token)
		return describeRemoval(holder, result != client.NotFound, err)
	}
}

func describeRemoval(holder string, removed bool, err error) resultMsg {
	switch {
	case err != nil:
		return resultMsg(termtext.Quote(err.Error()))
	case !removed:
		return "Nothing removed: the entry was out of date."
	default:
		return resultMsg("Removed " + termtext.Quote(holder) + ".")
	}
}
