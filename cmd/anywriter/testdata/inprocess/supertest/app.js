const express = require("express");
const pg = require("pg");

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, allowExitOnIdle: true });
pool.on("error", console.error);

const app = express().use(express.json());
app.post("/accounts", async (req, res) => {
  await pool.query("insert into accounts (name) values ($1)", [req.body.name]);
  res.cookie("account", req.body.name).sendStatus(201);
});
// The bug: two deposits at once read the same balance.
app.post("/deposits", async (req, res) => {
  const name = req.headers.cookie.replace("account=", "");
  const { rows } = await pool.query("select balance from accounts where name = $1", [name]);
  const balance = rows[0].balance + req.body.amount;
  await pool.query("update accounts set balance = $1 where name = $2", [balance, name]);
  res.json({ balance });
});

module.exports = { app, pool };
