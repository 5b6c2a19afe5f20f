// Package stream reads Redis commands from a socket, and writes replies to it. It knows RESP2 and RESP3, but no command.
//
// One goroutine serves a [Stream]:
//
//	for {
//		for args, _ := s.Next(loggedIn); args != nil; args, _ = s.Next(loggedIn) {
//			s.Out().Value(execute(args))
//		}
//		s.Flush()
//		s.Read(s.Deadline())
//	}
//
// Other goroutines can interrupt its read with [Stream.Wake]. So one goroutine waits for the client and for a permit at
// once, and notices a disconnect immediately.
//
// Limits are checked before memory is allocated. A stream takes its two buffers from a pool, and holds none while it is
// idle. They grow for a large command or reply, which [Stream.Memory] reports.
//
// redcon encodes the replies. Its reader allocates for each command and has no limits, so the parser is our own.
package stream
