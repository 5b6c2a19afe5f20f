package top

import (
	"context"
	"time"

	"charm.land/bubbles/v2/help"
	"charm.land/bubbles/v2/table"
	"charm.land/bubbles/v2/textinput"
	tea "charm.land/bubbletea/v2"
	"charm.land/lipgloss/v2"

	"github.com/semserver/semserver/client"
)

// maxRetryTimeout caps the client's retry timeout. While the client retries, the view shows stale data without
// saying so.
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
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// screen says what the table shows.
type screen int

const (
	semaphoresScreen screen = iota // all semaphores
	holdersScreen                  // the holders and waiters of one semaphore
	groupsScreen                   // the groups of one semaphore
)

// location is what the user is looking at.
type location struct {
	screen    screen
	semaphore string // Invariant: empty if and only if the screen is semaphoresScreen.
}

// model is the state of the view. Only Update changes it.
type model struct {
	cfg    Config
	client *client.Client

	snapshot   snapshot // the result of the latest successful refresh
	err        error    // why the latest refresh failed, or nil
	generation int      // counts refreshes; Update ignores the ticks and snapshots of earlier ones
	paused     bool

	location location
	rows     []row  // Invariant: rows[i] is what table shows in row i.
	selected string // the ID of the row under the cursor
	order    int    // index into sortOrders
	reversed bool
	message  string  // replaces the help line until the next key
	confirm  tea.Cmd // runs if the next key is y; nil unless message is a question

	width  int
	height int
	keys   keyMap
	table  table.Model
	filter textinput.Model
	help   help.Model
}

// tickMsg starts the next refresh.
type tickMsg struct{ generation int }

// snapshotMsg is the result of a refresh.
type snapshotMsg struct {
	generation int
	snapshot   snapshot
	err        error
}

// resultMsg is the outcome of a confirmed action.
type resultMsg string

func newModel(c *client.Client, cfg Config) *model {
	m := &model{
		cfg:    cfg,
		client: c,
		keys:   newKeyMap(),
		table:  newTable(),
		filter: textinput.New(),
		help:   help.New(),
	}
	m.filter.Prompt = "filter: "

	// The default colors assume a dark background.
	bold := lipgloss.NewStyle().Bold(true)
	m.help.Styles = help.Styles{ShortKey: bold, FullKey: bold}
	return m
}

// Init implements [tea.Model].
func (m *model) Init() tea.Cmd { return m.refresh() }

// Update implements [tea.Model].
func (m *model) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	var cmd tea.Cmd
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.width = msg.Width
		m.height = msg.Height
		m.help.SetWidth(msg.Width)
	case tea.KeyPressMsg:
		cmd = m.handleKey(msg)
	case tickMsg:
		if msg.generation == m.generation && !m.paused {
			cmd = m.refresh()
		}
	case snapshotMsg:
		if msg.generation == m.generation {
			cmd = m.finishRefresh(msg)
		}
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

	// The command runs on another goroutine, so it needs copies of what Update changes.
	generation := m.generation
	location := m.location
	return func() tea.Msg {
		s, err := takeSnapshot(context.Background(), m.client, m.cfg, location)
		return snapshotMsg{generation: generation, snapshot: s, err: err}
	}
}

// finishRefresh stores the result of a refresh, and schedules the next one. After an error, the previous
// snapshot stays on the screen.
func (m *model) finishRefresh(msg snapshotMsg) tea.Cmd {
	m.err = msg.err
	if msg.err == nil {
		msg.snapshot.computeRates(m.snapshot)
		m.snapshot = msg.snapshot
	}
	return tea.Tick(m.cfg.Interval, func(time.Time) tea.Msg { return tickMsg{msg.generation} })
}
