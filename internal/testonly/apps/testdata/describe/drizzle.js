// Prints the snapshot that drizzle-kit pull writes for DATABASE_URL. It writes into the current folder.
const { execFileSync } = require('node:child_process')
const fs = require('node:fs')
const path = require('node:path')

const config = {
  dialect: 'postgresql', out: 'out', schemaFilter: ['public', 'shop'], entities: { roles: true },
  dbCredentials: { url: process.env.DATABASE_URL },
}
fs.writeFileSync('drizzle.config.json', JSON.stringify(config))
execFileSync(process.execPath, [path.join(path.dirname(require.resolve('drizzle-kit')), 'bin.cjs'), 'pull'], { encoding: 'utf8' })

// Two of its queries lack ORDER BY. The server's plan decides the order of a primary key's columns,
// and which of an index's operator classes is given to each column.
const snapshot = JSON.parse(fs.readFileSync('out/meta/0000_snapshot.json'))
for (const table of Object.values(snapshot.tables)) {
  for (const key of Object.values(table.compositePrimaryKeys)) key.columns.sort()
  for (const { columns } of Object.values(table.indexes)) {
    if (columns.length > 1) columns.forEach(column => delete column.opclass)
  }
}

// The keys come in the order in which concurrent queries end.
const sorted = (_, value) => value?.constructor === Object ? Object.fromEntries(Object.keys(value).sort().map(key => [key, value[key]])) : value
console.log(JSON.stringify(snapshot, sorted, 1))
