// Package top implements "semctl top", a live view of semaphores built on Bubble Tea.
//
// The model (model.go) holds the latest snapshot of the servers (snapshot.go) and shows it in one
// table. The table lists either all semaphores, the holders and waiters of one semaphore, or the groups
// of one semaphore. Requests run as Bubble Tea commands, so the view stays responsive during an
// outage.
//
// The selection follows a row's name, not its index, because rows move with every refresh.
package top
