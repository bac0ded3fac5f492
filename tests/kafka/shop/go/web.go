package main

import (
	"encoding/json"
	"log"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
)

var producer *kgo.Client

func serve() {
	producer = connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	go relay()
	http.HandleFunc("POST /orders", place)
	http.HandleFunc("POST /orders/{reference}/cancel", cancel)
	http.HandleFunc("GET /orders/{reference}", show)
	log.Fatal(http.ListenAndServe(":8080", nil))
}

func place(w http.ResponseWriter, r *http.Request) {
	var order struct {
		Reference string
		Items     []string
	}
	json.NewDecoder(r.Body).Decode(&order)
	change(w, order.Reference, "placed", func(tx pgx.Tx) (bool, error) {
		var id int64
		err := tx.QueryRow(ctx, `-- name: PlaceOrder :one
			INSERT INTO orders VALUES (nextval('orders_seq'), $1, 'placed') ON CONFLICT DO NOTHING RETURNING id`,
			order.Reference).Scan(&id)
		if err == pgx.ErrNoRows {
			return false, nil
		} else if err != nil {
			return false, err
		}
		batch := &pgx.Batch{}
		for _, item := range order.Items {
			batch.Queue("INSERT INTO lines VALUES (nextval('lines_seq'), $1, $2)", id, item)
		}
		return true, tx.SendBatch(ctx, batch).Close()
	})
}

func cancel(w http.ResponseWriter, r *http.Request) {
	reference := r.PathValue("reference")
	change(w, reference, "cancelled", func(tx pgx.Tx) (bool, error) {
		done, err := tx.Exec(ctx, "UPDATE orders SET status = 'cancelled' WHERE reference = $1 AND status = 'placed'", reference)
		return done.RowsAffected() > 0, err
	})
}

// change stores an event together with the work that it announces.
func change(w http.ResponseWriter, reference, kind string, work func(pgx.Tx) (bool, error)) {
	changed := false
	err := pgx.BeginFunc(ctx, db, func(tx pgx.Tx) (err error) {
		if changed, err = work(tx); changed && err == nil && bug != "no-event" {
			_, err = tx.Exec(ctx, "INSERT INTO outbox (reference, kind) VALUES ($1, $2)", reference, kind)
		}
		return err
	})
	if changed && err == nil && bug == "no-event" {
		err = publish(reference, kind)
	}
	reply(w, map[string]string{"status": kind}, err)
}

func publish(reference, kind string) error {
	key := reference
	if bug == "two-partitions" {
		key = kind
	}
	record := &kgo.Record{Topic: "orders", Partition: int32(len(key) % 2), Value: []byte(kind + " " + reference)}
	return producer.ProduceSync(ctx, record).FirstErr()
}

func relay() {
	for range time.Tick(100 * time.Millisecond) {
		var id int64
		var reference, kind string
		err := db.QueryRow(ctx, "SELECT id, reference, kind FROM outbox ORDER BY id LIMIT 1").Scan(&id, &reference, &kind)
		if err == nil && publish(reference, kind) == nil {
			db.Exec(ctx, "DELETE FROM outbox WHERE id = $1", id)
		}
	}
}

func show(w http.ResponseWriter, r *http.Request) {
	var status, shipment string
	var stock int
	err := db.QueryRow(ctx, `SELECT coalesce((SELECT status FROM orders WHERE reference = $1), ''),
		coalesce((SELECT min(status) FROM shipments WHERE reference = $1), ''), amount FROM stock`,
		r.PathValue("reference")).Scan(&status, &shipment, &stock)
	reply(w, map[string]any{"status": status, "shipment": shipment, "boxes": stock}, err)
}

func reply(w http.ResponseWriter, body any, err error) {
	if err != nil {
		http.Error(w, "try again", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(body)
}
