// Sends a message, consumes it in a group, commits, and waits. Its arguments are an address and a name.
package main

import (
	"context"
	"io"
	"log"
	"os"

	"github.com/segmentio/kafka-go"
)

func main() {
	ctx, address, name := context.Background(), os.Args[1], os.Args[2]
	writer := kafka.Writer{Addr: kafka.TCP(address), Topic: name, AllowAutoTopicCreation: true, BatchSize: 1, RequiredAcks: kafka.RequireAll}
	for writer.WriteMessages(ctx, kafka.Message{Value: []byte("7")}) != nil {
	}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{address}, Topic: name, GroupID: name})
	if _, err := reader.ReadMessage(ctx); err != nil {
		log.Fatal(err)
	}
	io.ReadAll(os.Stdin)
}
