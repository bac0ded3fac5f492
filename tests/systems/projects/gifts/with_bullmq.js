const { Queue, Worker } = require("bullmq"), { Client } = require("pg"), http = require("http");
const connection = { host: "redis" }, bug = process.env.BUG, quiet = () => {};

async function credit({ data: { gift, amount } }) {
  const db = new Client({ host: "db", user: "postgres" }).on("error", quiet);
  await db.connect();
  try {
    await db.query("BEGIN");
    const receipt = await db.query("INSERT INTO receipts VALUES ($1) ON CONFLICT DO NOTHING", [gift]);
    if (receipt.rowCount || bug === "twice") await db.query("UPDATE accounts SET credit = credit + $1", [amount]);
    await db.query("COMMIT");
  } finally {
    await db.end();
  }
  return amount;
}

if (process.argv[2] === "work") {
  new Worker("gifts", credit, { connection }).on("error", quiet);
} else {
  const queue = new Queue("gifts", { connection }).on("error", quiet);
  http.createServer(async (request, answer) => {
    let body = "";
    for await (const piece of request) body += piece;
    if (request.method !== "POST") return answer.end();
    const added = queue.add("credit", JSON.parse(body), { attempts: bug === "lost" ? 1 : 5 });
    answer.statusCode = await added.then(() => 202, () => 500);
    answer.end();
  }).listen(8000);
}
