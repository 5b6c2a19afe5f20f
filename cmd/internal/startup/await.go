package startup

import "context"

// Await returns the result of read, unless ctx ends first. It is for a read that cannot be interrupted, such as that of a
// terminal or of a FIFO without a writer. That read then lasts until the process exits.
func Await[T any](ctx context.Context, read func() (T, error)) (T, error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = read()
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return *new(T), ctx.Err()
	}
}
