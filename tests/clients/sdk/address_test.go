//go:build sdk

package sdk

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func port(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}

func TestAddressForms(t *testing.T) {
	run(t, commonHealthyModes, func(f *fixture) {
		addr := f.addrs[0]
		forms := []string{"localhost:" + port(addr), "redis://" + addr, "redis://" + addr + "/0"}
		if l, err := net.Listen("tcp", "[::1]:0"); err == nil { // some containers have no IPv6
			ipv6 := f.serve(l, addr).Addr
			forms = append(forms, ipv6, "redis://"+ipv6)
		}
		for _, form := range forms {
			f.client("addrs="+form).hold("s", "capacity=1").finish()
		}
	})
}

func TestUnixSocket(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		path := filepath.Join(tempDir, f.driver.name+".sock")
		f.serve(f.listen("unix", path), f.addrs[0])
		for _, form := range []string{path, "unix:" + path} {
			f.client("addrs="+form).hold("s", "capacity=1").finish()
		}
	})
}

func TestForbiddenUnixSocketDoesNotFailOpen(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		path := filepath.Join(tempDir, f.driver.name+"-forbidden.sock")
		f.serve(f.listen("unix", path), f.addrs[0])
		f.must(os.Chmod(path, 0))

		// In a user namespace of its own, even root has to obey the file's mode.
		d := f.startProcess(append([]string{"unshare", "--user"}, f.driver.command...))
		wantMisconfigured(d.newClient(f.T, "addrs="+path, "retry=1000"), "denied")

		// A server removes its socket when it stops, so a missing one is an outage.
		d.newClient(f.T, "addrs="+path+".missing", "retry=100").start("s", "failopen=1").wantFailOpen().finish()
	})
}

func TestInvalidAddressFailsAtOnce(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		for _, addrs := range []string{
			"sem-1,,sem-2",
			"sem-1,",
			"7360",
			":7360",
			"sem:0",
			"sem:99999",
			"sem:port",
			"sem..example",
			"[::1",
			"http://sem",
			"redis://",
			"redis://sem/1",
			"redis://sem?timeout=1",
			f.addrs[0] + ",sem:0",

			// No part of a password may appear, wherever a parser cuts it.
			"app:" + secret + "@sem",
			"http://app:" + secret + "@sem",
			"redis://app:" + secret + "@sem:99999",
			"redis://app:" + secret + "@sem,sem:0",
			"redis://app:" + secret + "," + secret + "@sem",
			"redis://app:1,/" + secret + "@sem",
			"redis://app:1," + secret + ":x,y@sem",
			"redis://app:" + secret + "/" + secret + "@sem",
			"redis://app:" + secret + "#" + secret + "@sem",
			"redis://app:" + secret + "?" + secret + "@sem",
			"unix:///socket?password=" + secret,
		} {
			created := f.driver.do(f.T, "client", "addrs="+addrs)
			created.want("Invalid")
			created.wantNoSecret()
		}
	})
}

func TestInvalidAddressInEnvironment(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		d := f.ownProcess("SEMSERVER_ADDR=redis://app:" + secret + "@sem-1 sem-2")
		created := d.do(f.T, "client")
		created.want("Invalid")
		created.wantNoSecret()

		// The constructor wins over the environment.
		d.newClient(f.T, "addrs="+f.addrs[0]).hold("s", "capacity=1").finish()
	})
}

// withHosts returns a command line that runs a command with its own /etc/hosts. It needs Linux with user namespaces.
func withHosts(hosts string, command ...string) []string {
	const script = `mount --bind "$0" /etc/hosts && exec "$@"`
	return append([]string{"unshare", "--map-root-user", "--mount", "sh", "-c", script, hosts}, command...)
}

// A restarted pod or container has a new IP address, and its name still leads to the old one for a moment.
func TestServerReturnsUnderNewAddress(t *testing.T) {
	runAlone(t, setup{modes: "one"}, func(f *fixture) {
		const oldIP, newIP = "127.0.8.1", "127.0.8.2"
		hostsWith := func(ip string) string { return "127.0.0.1 localhost\n" + ip + " sem.test\n" }
		hosts := writeFile(f.T, hostsWith(oldIP))
		old := f.serve(f.listen("tcp", oldIP+":0"), f.addrs[0])
		f.serve(f.listen("tcp", net.JoinHostPort(newIP, port(old.Addr))), f.addrs[0])

		// The lease is shorter than the 30 seconds for which a JVM caches an address.
		d := f.startProcess(withHosts(hosts, f.driver.command...))
		c := d.newClient(f.T, "addrs=sem.test:"+port(old.Addr), "retry=60000")
		holder := c.hold("s", "capacity=2", "lease=20000")

		old.Shut()
		f.awaitNewConnection(old)
		f.must(os.WriteFile(hosts, []byte(hostsWith(newIP)), 0o600))

		c.hold("s").finish()
		holder.finish()
	})
}

func TestNameWithSeveralAddresses(t *testing.T) {
	ips := []string{"127.0.7.1", "127.0.7.2", "127.0.7.3", "127.0.7.4"}
	var lines string
	for _, ip := range ips {
		lines += ip + " sem.test\n"
	}
	hosts := writeFile(t, "127.0.0.1 localhost\n"+lines)
	probe := withHosts(hosts, "true")
	if out, err := exec.Command(probe[0], probe[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("this test needs user namespaces, to give a process its own /etc/hosts: %v: %s", err, out)
	}

	// The certificate has no IP address, so the library must check it against the name.
	files := testutil.NewAuthority(t).Issue(t, "sem.test")
	runAlone(t, setup{modes: "one"}.withTLS(files), func(f *fixture) {
		// Nothing listens on the first address.
		refused := testserver.FreeAddrOn(f, ips[0])
		var servers []*proxy.Proxy
		for _, ip := range ips[1:] {
			servers = append(servers, f.serve(f.listen("tcp", net.JoinHostPort(ip, port(refused))), f.addrs[0]))
		}
		d := f.startProcess(withHosts(hosts, f.driver.command...))
		c := d.newClient(f.T, "addrs=rediss://sem.test:"+port(refused), "ca="+files.Authority, "retry=60000")
		c.hold("s", "capacity=1").finish()

		// A silent server still accepts connections, so a library that starts over would never get past it.
		for len(servers) > 1 {
			current := slices.IndexFunc(servers, func(p *proxy.Proxy) bool { return p.Open() > 0 })
			if current < 0 {
				f.Fatal("the client has no connection")
			}
			servers[current].Silence()
			servers = slices.Delete(servers, current, current+1)
			c.hold("s").finish()
		}
	})
}
