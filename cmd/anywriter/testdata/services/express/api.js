// An API with 30 write routes and a login. It migrates when it starts. With BUG set, an update takes no lock.
const { randomUUID } = require("crypto");
const express = require("express");
const { Pool } = require("pg");

const resources = ["books", "carts", "events", "files", "groups", "issues", "notes", "orders", "pages", "tasks"];
const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const ignore = () => {}; // The query reports the same error.
pool.on("error", ignore).on("connect", (client) => client.on("error", ignore));

// write returns a handler that runs work in a transaction, and audits the row that it returns.
const write = (work) => async (req, res) => {
  const db = await pool.connect();
  let row, failure;
  try {
    await db.query("begin");
    row = (await work(db, req)).rows[0];
    if (row) await db.query("insert into audit (name, action) values ($1, $2)", [req.user, `${req.method} ${req.path}`]);
    await db.query("commit");
  } catch (err) {
    failure = err;
  }
  db.release(failure);
  res.status(failure ? 500 : row ? 200 : 404).json(row);
};

const app = express().use(express.urlencoded({ extended: false }));
app.post("/login", async (req, res) => {
  const id = randomUUID();
  await pool.query("insert into logins values ($1, $2)", [id, req.body.name]);
  res.send(id);
});
app.use(async (req, res, next) => {
  req.user = (await pool.query("select name from logins where 'sid=' || id = $1", [req.get("Cookie")])).rows[0]?.name;
  req.user ? next() : res.sendStatus(401);
});
for (const table of resources) {
  app.post(`/${table}`, write((db, req) => db.query(`insert into ${table} (title) values ($1) returning *`, [req.body.title])));
  app.put(`/${table}/:id`, write(async (db, { params, body }) => {
    const old = await db.query(`select edits from ${table} where id = $1 ${process.env.BUG ? "" : "for update"}`, [params.id]);
    if (!old.rowCount) return old;
    return db.query(`update ${table} set title = $2, edits = $3 where id = $1 returning *`, [params.id, body.title, old.rows[0].edits + 1]);
  }));
  app.delete(`/${table}/:id`, write((db, req) => db.query(`delete from ${table} where id = $1 returning id`, [req.params.id])));
}

const tables = [
  "logins (id text primary key, name text)",
  "audit (id serial primary key, name text, action text, at timestamptz default now())",
  ...resources.map((table) => `${table} (id serial primary key, title text, edits int default 0)`),
];
pool.query(tables.map((table) => `create table if not exists ${table};`).join("")).then(() => app.listen(process.env.PORT, "127.0.0.1"));
