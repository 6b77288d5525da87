// Calls one endpoint's function without a server, for the benchmark's comparison.
const { endpoints, pool } = require("./shop");

endpoints[process.argv[2]]().finally(() => pool.end());
