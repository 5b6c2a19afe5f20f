// Command fencing shows how a database uses fencing tokens to reject writes from an expired holder.
//
//	semserver &
//	go run .
//
// Two writers share one permit. The first is paused until its lease expires, and the second
// acquires the permit and writes. When the first resumes and writes, the database rejects its older
// token. The check is in fence.go and works for any capacity.
package main
