package top

import (
	"cmp"
	"context"
	"time"

	"charm.land/bubbles/v2/help"
	"charm.land/bubbles/v2/table"
	"charm.land/bubbles/v2/textinput"
	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	"github.com/semserver/semserver/client"
)

// maxRetryTimeout bounds how long the view shows stale data without saying so.
const maxRetryTimeout = 2 * time.Second

// Config configures Run.
type Config struct {
	Client   client.Config
	Interval time.Duration // between refreshes
	Pattern  string        // glob for semaphore names
	Limit    int64         // maximum number of semaphores
}

// Run shows the view on the terminal until the user quits. If ctx ends first, it returns the cause.
func Run(ctx context.Context, cfg Config) error {
	cfg.Client.RetryTimeout = min(cfg.Client.RetryTimeout, maxRetryTimeout)
	c, err := client.New(cfg.Client)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // also aborts pending requests
	_, err = tea.NewProgram(newModel(c, cfg), tea.WithContext(ctx), tea.WithoutSignalHandler()).Run()
	return cmp.Or(context.Cause(ctx), err)
}

type model struct {
	cfg    Config
	client *client.Client

	snapshot   snapshot
	err        error // of the latest refresh
	generation int   // of the latest refresh; messages of earlier ones are ignored
	paused     bool

	open       string // the semaphore whose details are shown, or ""
	showGroups bool   // of the open semaphore, instead of its holders and waiters
	selected   string // the name or holder ID under the cursor
	rows       []row
	order      int // index into sortOrders
	reversed   bool
	message    string  // replaces the help line until the next key
	confirm    tea.Cmd // runs if the next key is y

	width, height int
	keys          keyMap
	table         table.Model
	filter        textinput.Model
	help          help.Model
}

type (
	tickMsg     struct{ generation int }
	snapshotMsg struct {
		generation int
		snapshot   snapshot
		err        error
	}
	resultMsg string // the outcome of a confirmed action
)

func newModel(c *client.Client, cfg Config) *model {
	m := &model{cfg: cfg, client: c, keys: newKeyMap(), table: newTable(), filter: textinput.New(), help: help.New()}
	m.filter.Prompt = "filter: "
	// The default colors assume a dark background.
	bold := lipgloss.NewStyle().Bold(true)
	m.help.Styles = help.Styles{ShortKey: bold, FullKey: bold}
	return m
}

// Init implements [tea.Model].
func (m *model) Init() tea.Cmd { return m.refresh() }

// Update implements [tea.Model].
func (m *model) Update(msg tea.Msg) (_ tea.Model, cmd tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width, m.height = msg.Width, msg.Height
		m.help.SetWidth(msg.Width)
	case tea.KeyPressMsg:
		cmd = m.handleKey(msg)
	case tickMsg:
		if msg.generation == m.generation && !m.paused {
			cmd = m.refresh()
		}
	case snapshotMsg:
		if msg.generation != m.generation {
			break
		}
		if m.err = msg.err; msg.err == nil {
			msg.snapshot.computeRates(m.snapshot)
			m.snapshot = msg.snapshot
		}
		cmd = tea.Tick(m.cfg.Interval, func(time.Time) tea.Msg { return tickMsg{msg.generation} })
	case resultMsg:
		if m.confirm == nil { // never replace a question
			m.message = string(msg)
		}
		cmd = m.refresh()
	default:
		m.filter, cmd = m.filter.Update(msg)
	}
	m.fillTable()
	return m, cmd
}

// refresh takes a new snapshot, and supersedes any pending refresh or tick.
func (m *model) refresh() tea.Cmd {
	m.generation++
	generation, open, groups := m.generation, m.open, m.showGroups
	return func() tea.Msg {
		s, err := takeSnapshot(context.Background(), m.client, m.cfg, open, groups)
		return snapshotMsg{generation, s, err}
	}
}
