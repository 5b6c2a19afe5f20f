// Package top implements "semctl top", a live view of semaphores built on Bubble Tea.
//
// The model (model.go) holds the latest snapshot of the servers (snapshot.go) and shows it in one
// table: all semaphores, the holders and waiters of one, or its groups. Requests run as Bubble Tea
// commands, so the view stays responsive during an outage.
//
// The selection follows a row's name, not its index, because rows move with every refresh.
package top
