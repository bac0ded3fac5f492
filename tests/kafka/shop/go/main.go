// A shop whose orders reach a worker through Kafka. It is correct unless $BUG names one of four mistakes.
package main

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	bug = os.Getenv("BUG")
	ctx = context.Background()
	db  *pgxpool.Pool
)

func connect(options ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{kgo.SeedBrokers(os.Getenv("BROKER")), kgo.AllowAutoTopicCreation(), kgo.DisableClientMetrics()}
	client, err := kgo.NewClient(append(common, options...)...)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func main() {
	var err error
	if db, err = pgxpool.New(ctx, os.Getenv("DATABASE_URL")); err != nil {
		log.Fatal(err)
	}
	if os.Args[1] == "web" {
		serve()
	} else {
		go consume()
		consume()
	}
}
