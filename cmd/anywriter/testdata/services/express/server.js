const express = require("express");
const { endpoints } = require("./shop");

const app = express().use(express.urlencoded({ extended: false }));
for (const [name, charge] of Object.entries(endpoints)) {
  app.post(`/${name}`, (req, res, next) => charge(req.body?.key).then(() => res.json({ charged: true }), next));
}
app.listen(process.env.PORT, "127.0.0.1");
