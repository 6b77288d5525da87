const assert = require("node:assert");
const { beforeEach, test } = require("node:test");
const request = require("supertest");
const { app, pool } = require("./app");

beforeEach(() => pool.query("truncate accounts"));

test("opens an account", async () => {
  await request(app).post("/accounts").send({ name: "ann" }).expect(201);
  assert.equal((await pool.query("table accounts")).rowCount, 1);
});

test("deposits", async () => {
  const agent = request.agent(app);
  await agent.post("/accounts").send({ name: "ann" }).expect(201);
  await pool.query("update accounts set balance = 100");
  await agent.post("/deposits").send({ amount: 10 }).expect(200, { balance: 110 });
});
