// Package process runs a server as a child process, and collects its output. It is the part that packages redisd and
// testserver share. Tests use those, unless they run another program.
//
// On Linux, the child is killed when its parent dies, so a test that times out leaves no servers behind.
package process
