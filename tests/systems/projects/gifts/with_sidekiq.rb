# Sidekiq loads the job from this file.  As a program, it hands each gift to the worker.
require "json"
require "pg"
require "sidekiq"
require "socket"

BUG = ENV.fetch("BUG")

class Credit
  include Sidekiq::Worker
  sidekiq_options retry: BUG == "lost" ? false : 5
  sidekiq_retry_in { 1 }

  def perform(gift, amount)
    PG.connect(host: "db", user: "postgres") do |db|
      db.transaction do
        receipt = db.exec_params("INSERT INTO receipts VALUES ($1) ON CONFLICT DO NOTHING", [gift])
        is_new = receipt.cmd_tuples > 0
        db.exec_params("UPDATE accounts SET credit = credit + $1", [amount]) if is_new || BUG == "twice"
      end
    end
  end
end

def status_for(client)
  head = client.gets("\r\n\r\n").to_s
  return 200 unless head.start_with?("POST")

  Credit.perform_async(*JSON.parse(client.read(head[/content-length: *(\d+)/i, 1].to_i)).values_at("gift", "amount"))
  202
rescue Redis::BaseError
  500
end

if $PROGRAM_NAME == __FILE__
  Socket.tcp_server_loop(8000) do |client|
    client.write("HTTP/1.1 #{status_for(client)} -\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
  rescue SystemCallError
    nil
  ensure
    client.close
  end
end
