package semhttp_test

import (
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/client/semhttp"
)

// All replicas of a service together build at most eight reports at a time, and their tenants take turns.
func ExampleLimiter_Handler() {
	c, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	limiter := &semhttp.Limiter{
		Client: c,
		Limits: func(r *http.Request) ([]semhttp.Limit, error) {
			options := []client.Option{client.Capacity(8), client.Group(r.Header.Get("X-Tenant"))}
			return []semhttp.Limit{{Name: "reports", Options: options}}, nil
		},
		Wait: 30 * time.Second,
	}
	report := func(w http.ResponseWriter, r *http.Request) {
		permit := semhttp.Permits(r.Context())[0]
		fmt.Fprintln(w, "built with token", permit.Token())
	}

	http.Handle("/reports", limiter.Handler(http.HandlerFunc(report)))
	log.Print(http.ListenAndServe("127.0.0.1:8080", nil))
}
