package client_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semserver/semserver/client"
)

func load(context.Context) error { return nil }

func ExampleClient_Do() {
	c, err := client.New(client.Config{Addrs: []string{"10.0.0.1:7360", "10.0.0.2:7360", "10.0.0.3:7360"}})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	err = c.Do(context.Background(), "cache-loader", func(ctx context.Context, _ *client.Permit) error {
		return load(ctx)
	}, client.Capacity(8), client.Wait(5*time.Minute), client.Lease(30*time.Second))
	switch {
	case errors.Is(err, client.ErrNoPermit):
		fmt.Println("all permits are taken; try again later")
	case err != nil:
		fmt.Println(err)
	}
}

func ExampleClient_Acquire() {
	c, err := client.New(client.Config{}) // reads SEMSERVER_ADDR
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	// The timeout limits the wait. It does not cancel the work.
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	p, err := c.Acquire(ctx, "cache-loader", client.Capacity(8))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer p.Release()
	fmt.Println(load(p.Context()))
}

// During an outage, this program starts with an empty cache instead of failing.
func ExampleFailOpen() {
	c, err := client.New(client.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	p, err := c.Acquire(context.Background(), "cache-loader", client.Capacity(8), client.FailOpen())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer p.Release()
	if p.Held() {
		err = load(p.Context())
	}
	fmt.Println(err)
}
