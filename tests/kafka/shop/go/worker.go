package main

import (
	"log"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
)

func consume() {
	client := connect(kgo.ConsumerGroup("shipping"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.Balancers(kgo.RangeBalancer()), kgo.HeartbeatInterval(500*time.Millisecond), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.MetadataMinAge(250*time.Millisecond))
	for {
		for _, record := range client.PollFetches(ctx).Records() {
			if bug == "early-commit" {
				client.CommitRecords(ctx, record)
			}
			for err := handle(string(record.Value)); err != nil; err = handle(string(record.Value)) {
				log.Print(err)
				time.Sleep(100 * time.Millisecond)
			}
			if bug != "early-commit" {
				client.CommitRecords(ctx, record)
			}
		}
	}
}

func handle(event string) error {
	kind, reference, _ := strings.Cut(event, " ")
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if bug != "handled-twice" {
			done, err := tx.Exec(ctx, "INSERT INTO handled VALUES ($1) ON CONFLICT DO NOTHING", event)
			if err != nil || done.RowsAffected() == 0 {
				return err
			}
		}
		if kind == "cancelled" {
			_, err := tx.Exec(ctx, "UPDATE shipments SET status = 'cancelled' WHERE reference = $1", reference)
			return err
		}
		batch := &pgx.Batch{}
		batch.Queue("INSERT INTO shipments VALUES ($1, 'ready')", reference)
		batch.Queue("UPDATE stock SET amount = amount - 1")
		return tx.SendBatch(ctx, batch).Close()
	})
}
