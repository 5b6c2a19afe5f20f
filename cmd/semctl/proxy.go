package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/url"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/client/semhttp"
	"github.com/semserver/semserver/cmd/internal/logqueue"
	"github.com/semserver/semserver/cmd/internal/semfile"
	"github.com/semserver/semserver/cmd/internal/startup"
	"github.com/semserver/semserver/cmd/semctl/internal/proxy"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
)

const proxyHelp = `Forward HTTP requests to a service, the upstream. Each request needs a permit.
All proxies with the same --sem share one limit and one queue.

A request holds its permit to the last byte of the response, so streams and
WebSockets count for as long as they run. The upstream gets the fencing token
and the slot in the headers Sem-Token and Sem-Slot. gRPC is not supported.

If a caller disconnects after its request was forwarded, the permit stays held
until the upstream answers or disconnects, because most upstreams keep working.
The proxy gives up after 15 minutes, or --caller-timeout if that is longer. If
your upstream stops working, as LLM servers do, use --on-hangup cancel.

A request that cannot get a permit within --wait is answered with 429 and
Retry-After. If semserver is unavailable, the answer is 503.

A request's cost is refunded to the budget if the request does not reach the
upstream, or gets a 4xx. With --cost-from-usage, it is also refunded after a
5xx, and for every request that is not a POST. A call that is cut off or streams
without a usage costs at least the size of its text. WebSockets are refused.

Callers that can set the headers named by --group-header, --priority-header and
--cost-header can invent groups, and choose their own priority and cost.

At SIGTERM, the proxy accepts no more requests, and lets the others finish.`

// minHangUpTimeout is how long a request may outlive its caller. It is far above the time of a slow request, because giving up
// can exceed the limit. Without any timeout, requests that hang in the upstream would take all permits for good.
const minHangUpTimeout = 15 * time.Minute

// usageTimeout is short, because a model works on meanwhile. Many callers leave at the last word of an answer, and the usage
// follows that at once.
const usageTimeout = time.Second

type proxyOptions struct {
	config        proxy.Config // the fields that flags set directly; proxyConfig adds the others
	listen        string
	metricsListen string
	upstreamCA    string
	hostHeader    string // "auto", "caller" or "upstream"
	onHangUp      string // "keep" or "cancel"

	limitFlags limitFlags
	limits     []run.Limit // set by validate
	request    requestFlags

	pauseOn429 string // "off", "semaphore" or "group"
	maxPause   time.Duration

	onUnavailable    string // "fail" or "forward"
	unavailableLimit int64
	unavailableDelay time.Duration
}

func newProxyCommand(a *app) *cobra.Command {
	var opts proxyOptions
	cmd := &cobra.Command{
		Use:   "proxy --upstream URL --sem NAME [flags]",
		Short: "Forward HTTP requests while holding a permit for each",
		Long:  proxyHelp,
		Example: `  # At most 32 requests at a time, across all proxies, shared fairly by tenants
  semctl proxy --listen :8080 --upstream http://vllm:8000 \
    --sem llm --capacity 32 --group-header X-Tenant --on-hangup cancel

  # If the vendor answers 429, all proxies pause
  semctl proxy --upstream https://api.example.com \
    --sem vendor --capacity 5 --pause-on-429 semaphore`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return errors.New("unexpected argument; the proxy takes only flags, such as --upstream URL")
			}
			return nil
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.validate(cmd); err != nil {
				return err
			}
			servers, err := a.connection.config()
			if err != nil {
				return err
			}

			logOutput := logqueue.NewWriter(a.out.stderr)
			defer logOutput.Close()
			return opts.run(cmd.Context(), servers, newProxyLogger(logOutput, a.out.json))
		},
	}
	opts.defineFlags(a, cmd)
	cmd.SetFlagErrorFunc(omitFlagValue)
	return cmd
}

// omitFlagValue keeps an invalid value out of the error for a flag. Vendors put keys into any part of a URL, and a whole header
// such as "Authorization: Bearer KEY" is easily given in place of its name.
func omitFlagValue(cmd *cobra.Command, err error) error {
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return fmt.Errorf("invalid --%s: %w", invalid.GetFlag().Name, invalid.Unwrap())
	}
	return cmd.Parent().FlagErrorFunc()(cmd, err)
}

func (opts *proxyOptions) defineFlags(a *app, cmd *cobra.Command) {
	flags := cmd.Flags()
	config := &opts.config

	define(flags, &config.Upstream, "upstream", "", parseUpstream, "`URL` of the service, with http:// or https:// (required)")
	flags.StringVar(&opts.upstreamCA, "upstream-ca", "", "CA certificate `file` for the upstream (default: system CAs)")
	defineChoice(cmd, &opts.hostHeader, "host-header",
		"`source` of the Host header: caller, upstream, or auto, which is caller for http:// and upstream for https://",
		"auto", "caller", "upstream")
	define(flags, &opts.listen, "listen", "127.0.0.1:8080", parseListenAddress,
		"`address` for callers; PORT means loopback, and :PORT all interfaces")
	define(flags, &opts.metricsListen, "metrics-listen", "", parseListenAddress, "`address` for /livez, /readyz and /metrics (default: none)")
	flags.StringArrayVar(&config.Exempt, "exempt", nil, "exact `path`, such as /health, where bodyless requests need no permit; can be repeated")

	opts.limitFlags.define(a, cmd)
	define(flags, &opts.request.wait, "wait", "30s", durationAtLeast(0), "maximum `time` in the queue")
	define(flags, &opts.request.maxWaiters, "max-waiters", "", intAtLeast(1), "answer 429 at once if the group already has `n` waiters")
	define(flags, &config.MaxBufferBytes, "max-buffer-bytes", "64MiB", parseSize,
		"total `size` of the bodies that are not yet sent; beyond it, a request that would wait gets 429")
	define(flags, &opts.request.lease, "lease", "", durationAtLeast(client.MinLease),
		"`time` until the permits of a crashed proxy expire (default: set by the semaphore or server)")
	flags.StringVar(&opts.request.label, "label", "", "`text` to show in lists of holders and waiters (default: method and caller's address)")

	define(flags, &config.Headers.Group, "group-header", "", parseHeaderName, "`header` that names the tenant; groups share the permits fairly")
	flags.BoolVar(&config.Headers.HashGroup, "group-hash", false, "hash the value of --group-header; use it for secrets such as API keys, and =false for a header that only looks like one")
	define(flags, &config.Headers.Priority, "priority-header", "", parseHeaderName, "`header` with a head start in the group's queue, such as 30s")
	define(flags, &config.Headers.Cost, "cost-header", "", parseHeaderName, "`header` with the request's estimated cost")
	flags.StringVar(&opts.request.group, "group", "", "group `name` if --group-header is absent")
	define(flags, &opts.request.priority, "priority", "", durationAtLeast(0), "head start `time` if --priority-header is absent, up to 24h")
	define(flags, &opts.request.cost, "cost", "", semfile.ParseAmount, "cost in `tokens` if --cost-header is absent (default 1)")
	flags.BoolVar(&config.CostFromUsage, "cost-from-usage", false,
		"replace the estimated cost by the LLM tokens that an OpenAI or Anthropic response reports")

	defineChoice(cmd, &opts.pauseOn429, "pause-on-429",
		"`scope` to pause if the upstream answers 429, or 403 or 503 with Retry-After: off, semaphore or group", "off", "semaphore", "group")
	define(flags, &opts.maxPause, "max-pause", "1m", durationAtLeast(time.Millisecond), "maximum `time` for --pause-on-429")

	defineChoice(cmd, &opts.onUnavailable, "on-unavailable",
		"`action` if no server is available: fail with 503, or forward without a permit", "fail", "forward")
	define(flags, &opts.unavailableLimit, "unavailable-limit", "", intAtLeast(1),
		"forward at most `n` requests at a time without a permit (default: no limit)")
	define(flags, &opts.unavailableDelay, "unavailable-delay", "", durationAtLeast(0),
		"maximum random `time` to sleep before forwarding without a permit")

	defineChoice(cmd, &opts.onHangUp, "on-hangup",
		"`action` if the caller of a forwarded request hangs up: keep the permit until the response begins, or cancel", "keep", "cancel")
	define(flags, &config.CallerTimeout, "caller-timeout", "1m", durationAtLeast(100*time.Millisecond),
		"`time` until the proxy drops a caller that has stopped sending or reading")
	define(flags, &config.DrainTimeout, "drain-timeout", "25s", durationAtLeast(0),
		"`time` for requests to finish after SIGTERM; waiting ones get half of it")
}

func (opts *proxyOptions) validate(cmd *cobra.Command) (err error) {
	headers := opts.config.Headers
	given := cmd.Flags().Changed
	switch {
	case opts.config.Upstream == nil:
		return errors.New("--upstream is required")
	case reachesListener(opts.config.Upstream, opts.listen):
		return fmt.Errorf("--upstream is the proxy's own address, %s; give the proxy another port with --listen", opts.listen)
	case opts.upstreamCA != "" && opts.config.Upstream.Scheme != "https":
		return errors.New("--upstream-ca requires an https:// upstream")
	case headers.HashGroup && headers.Group == "":
		return errors.New("--group-hash requires --group-header")
	case !headers.HashGroup && carriesCredentials(headers.Group):
		return fmt.Errorf("--group-header %s requires --group-hash, or the list of groups would reveal the credentials", headers.Group)
	case !given("group-hash") && secretName.MatchString(headers.Group):
		return fmt.Errorf("--group-header %s may hold a secret, which the list of groups would reveal; "+
			"add --group-hash, or --group-hash=false if it holds none", headers.Group)
	case opts.pauseOn429 == "group" && headers.Group == "" && opts.request.group == "":
		return errors.New("--pause-on-429 group requires --group-header or --group")
	case opts.pauseOn429 == "off" && given("max-pause"):
		return errors.New("--max-pause requires --pause-on-429")
	case !opts.failsOpen() && given("unavailable-limit"):
		return errors.New("--unavailable-limit requires --on-unavailable forward")
	case !opts.failsOpen() && given("unavailable-delay"):
		return errors.New("--unavailable-delay requires --on-unavailable forward")
	}

	for _, path := range opts.config.Exempt {
		if !strings.HasPrefix(path, "/") || strings.ContainsAny(path, "*?") {
			return fmt.Errorf("--exempt %q must be an exact path without a query, such as /health", withoutSecrets(path))
		}
	}

	opts.limits, err = opts.limitFlags.limits()
	return err
}

// secretName matches the names of headers whose values are probably secret.
var secretName = regexp.MustCompile(
	`(?i)keys?([-_\d]|$)|auth$|authorization|authentication|token|secret|passw|credential|cookie|session|signature|bearer|jwt`)

// carriesCredentials reports whether the values of a header are certainly secret. They must not become the names of groups,
// which anyone with read access can list.
func carriesCredentials(header string) bool {
	return slices.Contains([]string{"Api-Key", "Authorization", "Cookie", "Proxy-Authorization", "X-Api-Key", "X-Goog-Api-Key"}, header)
}

// reachesListener reports whether upstream is certain to be the listen address. Many services have the proxy's default
// port. Each request would then loop until it holds all permits, and wait for itself.
func reachesListener(upstream *url.URL, listen string) bool {
	host, port, _ := net.SplitHostPort(listen) // parseListenAddress has checked it
	if upstream.Port() != port {
		return false
	}

	loopback := []string{"localhost", "127.0.0.1"}
	acceptsLoopback := host == "" || host == "0.0.0.0" || slices.Contains(loopback, host)
	return upstream.Hostname() == host || acceptsLoopback && slices.Contains(loopback, upstream.Hostname())
}

func (opts *proxyOptions) failsOpen() bool { return opts.onUnavailable == "forward" }

// keepsHost reports whether the upstream gets the caller's Host. One's own service, which needs that for its links, is usually
// reached without TLS. A vendor's API always has TLS, and answers only to its own name.
func (opts *proxyOptions) keepsHost() bool {
	if opts.hostHeader == "auto" {
		return opts.config.Upstream.Scheme == "http"
	}
	return opts.hostHeader == "caller"
}

// hangUpTimeout returns how long a forwarded request may outlive its caller.
func (opts *proxyOptions) hangUpTimeout() time.Duration {
	if opts.onHangUp == "cancel" {
		return 0
	}
	return max(minHangUpTimeout, opts.config.CallerTimeout)
}

// acquireOptions returns the options for one limit, before the headers of a request add theirs.
func (opts *proxyOptions) acquireOptions(l run.Limit) []client.Option {
	options := append(opts.request.options(), l.Options()...)
	if opts.failsOpen() {
		options = append(options, client.FailOpen(), client.FailOpenDelay(opts.unavailableDelay))
	}
	if opts.unavailableLimit != 0 {
		options = append(options, client.FailOpenLimit(int(opts.unavailableLimit)))
	}
	return options
}

// proxyConfig completes the configuration of the proxy.
func (opts *proxyOptions) proxyConfig(c *client.Client, logger *slog.Logger) (proxy.Config, error) {
	config := opts.config
	config.Client = c
	config.Logger = logger
	config.FailsOpen = opts.failsOpen()
	config.HangUpTimeout = opts.hangUpTimeout()
	config.UsageTimeout = usageTimeout
	config.KeepHost = opts.keepsHost()
	config.FileLimit = startup.FileLimit()

	config.Wait = opts.request.wait
	if opts.request.wait == 0 {
		config.Wait = -1 // to package semhttp, 0 means no limit
	}
	if opts.pauseOn429 != "off" {
		config.MaxPause = opts.maxPause
		config.PauseGroup = opts.pauseOn429 == "group"
	}

	// Acquire checks its options before its context, so this finds the operator's mistakes and sends nothing. Later, they
	// would look like mistakes of the callers.
	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	for _, l := range opts.limits {
		options := opts.acquireOptions(l)
		if _, err := c.Acquire(canceled, l.Name, options...); errors.Is(err, client.ErrInvalid) {
			return config, err
		}
		config.Limits = append(config.Limits, semhttp.Limit{Name: l.Name, Options: options})
	}

	if opts.upstreamCA == "" {
		return config, nil
	}
	var err error
	config.UpstreamCA, err = readCertPool("--upstream-ca", opts.upstreamCA)
	return config, err
}

// run serves until a signal arrives.
func (opts *proxyOptions) run(ctx context.Context, servers client.Config, logger *slog.Logger) error {
	// A log pipe that is closed must not end the proxy.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signalContext(ctx)
	defer stop()

	servers.Name = "semctl-proxy"
	servers.Logger = logger
	servers.OnOutage = func(err error) { logger.Warn("no server is available; retrying", "error", err) }
	c, err := client.New(servers)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // waits for the last releases

	config, err := opts.proxyConfig(c, logger)
	if err != nil {
		return err
	}
	listener, monitor, err := opts.openListeners(ctx, logger)
	if err != nil {
		return withStatus(err)
	}

	// The proxy serves even without a server, so the check runs in the background.
	ctx, cancel := context.WithCancel(ctx)
	var check sync.WaitGroup
	check.Go(func() { opts.checkServer(ctx, c, logger) })
	err = proxy.New(config).Serve(ctx, listener, monitor)
	cancel()
	check.Wait()
	return withStatus(err)
}

// openListeners returns the listeners for callers and for metrics, and logs their addresses. The second is nil unless it is
// configured.
func (opts *proxyOptions) openListeners(ctx context.Context, logger *slog.Logger) (listener, monitor net.Listener, err error) {
	var config net.ListenConfig
	listener, err = config.Listen(ctx, "tcp", opts.listen)
	if err != nil {
		return nil, nil, fmt.Errorf("--listen: %w", err)
	}
	details := []any{"listen", listener.Addr().String(), "upstream", withoutPath(opts.config.Upstream)}

	if opts.metricsListen != "" {
		monitor, err = config.Listen(ctx, "tcp", opts.metricsListen)
		if err != nil {
			_ = listener.Close() // nobody has connected yet
			return nil, nil, fmt.Errorf("--metrics-listen: %w", err)
		}
		details = append(details, "metrics_listen", monitor.Addr().String())
	}

	logger.Info("listening", details...)
	return listener, monitor, nil
}

// withoutSecrets describes a value of --exempt for an error. It leaves out a login, a query, and all of a URL but its scheme.
func withoutSecrets(path string) string {
	if strings.Contains(path, "@") {
		return "...@..." // a password can contain the separators below
	}
	for _, separator := range []string{"?", "://"} {
		if before, _, found := strings.Cut(path, separator); found {
			path = before + separator + "..."
		}
	}
	return path
}

// withoutPath describes the upstream for the log. Its path can be a secret, as with a webhook or Telegram's /botTOKEN.
func withoutPath(upstream *url.URL) string {
	origin := upstream.Scheme + "://" + upstream.Host
	if strings.Trim(upstream.Path, "/") == "" {
		return origin
	}
	return origin + "/..."
}

// checkServer connects, and reports a wrong address or password, and settings that do not match the flags. The proxy
// itself reports the mistakes that make every acquire fail.
func (opts *proxyOptions) checkServer(ctx context.Context, c *client.Client, logger *slog.Logger) {
	if err := c.Ready(ctx); err != nil {
		if ctx.Err() == nil {
			logger.Error("cannot connect to semserver; check --addr and the password", "error", err)
		}
		return
	}

	for _, l := range opts.limits {
		opts.checkBudget(ctx, c, l.Name, logger)

		_, warning := l.CapacityWarning(ctx, c)
		if warning != "" {
			logger.Warn(warning, "semaphore", l.Name)
		}
	}
}

// checkBudget warns if a semaphore has a budget, but the flags give requests no cost. The budget would then count requests.
func (opts *proxyOptions) checkBudget(ctx context.Context, c *client.Client, name string, logger *slog.Logger) {
	hasCost := opts.request.cost != 0 || opts.config.Headers.Cost != "" || opts.config.CostFromUsage
	if hasCost {
		return
	}

	info, err := c.Info(ctx, name)
	if err != nil {
		return // the other checks report it
	}
	if info.Settings.Budget != nil || info.Settings.GroupBudget != nil {
		logger.Warn("the semaphore has a budget, but each request costs only 1; add --cost-from-usage, --cost or --cost-header",
			"semaphore", name)
	}
}

// newProxyLogger returns a log like that of semserver, because the proxy is a server too.
func newProxyLogger(out io.Writer, asJSON bool) *slog.Logger {
	if asJSON {
		return slog.New(slog.NewJSONHandler(out, nil))
	}
	return slog.New(slog.NewTextHandler(out, nil))
}

func parseUpstream(s string) (*url.URL, error) {
	u, err := url.Parse(s)
	switch {
	case err != nil, u.Scheme != "http" && u.Scheme != "https", u.Hostname() == "":
		return nil, errors.New("must be a URL such as http://vllm:8000 or https://api.example.com")
	case u.User != nil:
		return nil, errors.New("must not contain a login; the callers send their own credentials")
	case u.RawQuery != "" || u.Fragment != "":
		return nil, errors.New("must not contain a query or a fragment")
	}
	return u, nil
}

// parseListenAddress accepts HOST:PORT, :PORT for all interfaces, and PORT for the loopback interface.
func parseListenAddress(s string) (string, error) {
	if !strings.Contains(s, ":") {
		s = "127.0.0.1:" + s
	}
	_, port, err := net.SplitHostPort(s)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil {
		return "", errors.New("must be an address such as 8080, 10.0.0.1:8080 or :8080")
	}
	return s, nil
}

func parseSize(s string) (int64, error) {
	bytes, err := humanize.ParseBytes(s)
	if err != nil || bytes < 1 || bytes > math.MaxInt64 {
		return 0, errors.New("must be a positive size such as 64MiB")
	}
	return int64(bytes), nil
}

// parseHeaderName returns the canonical form of a header's name.
func parseHeaderName(s string) (string, error) {
	if s == "" || strings.ContainsAny(s, " \t:,=") {
		return "", errors.New("must be the name of a header, such as X-Tenant")
	}
	return http.CanonicalHeaderKey(s), nil
}
