// Each function charges account 1. server.js makes each an endpoint, and script.js calls one.
const { Pool } = require("pg");

const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: Number(process.env.POOL_SIZE ?? 10) });
pool.on("error", (err) => console.error("idle connection:", err.message));

const amount = 10;
const debit = (db) => db.query("update accounts set balance = balance - $1 where id = 1", [amount]);
const record = (db) => db.query("insert into charges (amount) values ($1)", [amount]);

async function readThenWrite(db, lock = "") {
  const { rows } = await db.query(`select balance from accounts where id = 1 ${lock}`);
  await db.query("update accounts set balance = $1 where id = 1", [rows[0].balance - amount]);
}

async function transaction(work) {
  const client = await pool.connect();
  const ignore = () => {}; // The query reports the same error.
  client.on("error", ignore);
  try {
    await client.query("begin");
    await work(client);
    await client.query("commit");
    client.off("error", ignore).release();
  } catch (err) {
    client.release(err); // Closing the connection rolls back.
    throw err;
  }
}

let queue = Promise.resolve();

const endpoints = {
  // Correct.
  atomic: () => debit(pool),
  transaction: () =>
    transaction(async (client) => {
      await readThenWrite(client, "for update");
      await record(client);
    }),
  mutex() {
    const turn = queue.then(() => readThenWrite(pool));
    queue = turn.catch(() => {});
    return turn;
  },
  keyed: (key) =>
    transaction(async (client) => {
      const sql = "insert into charges (key, amount) values ($1, $2) on conflict do nothing";
      if ((await client.query(sql, [key, amount])).rowCount === 1) await debit(client);
    }),
  async parallel() {
    await Promise.all([pool.query("select count(*) from charges"), pool.query("select id from accounts")]);
    await debit(pool);
  },

  // Buggy.
  racy: () => readThenWrite(pool),
  retrying: () => debit(pool).catch(() => debit(pool)),
  // The response doesn't wait for the second write.
  async detached() {
    await debit(pool);
    record(pool).catch(console.error);
  },
  // A client that is checked out emits "error" when its connection breaks. Without a listener, Node exits.
  async unhandled() {
    const client = await pool.connect();
    try {
      await client.query("begin");
      await debit(client);
      await client.query("commit");
    } catch (err) {
      await client.query("rollback").catch(() => {});
      throw err;
    } finally {
      client.release();
    }
  },
  // After one rejection the queue stays rejected.
  poisoned: () => (queue = queue.then(() => debit(pool))),
};

module.exports = { endpoints, pool };
