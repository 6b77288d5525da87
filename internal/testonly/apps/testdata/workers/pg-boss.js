// usage: node pg-boss.js setup|transaction|key|outside
const { Pool } = require('pg')
const { PgBoss } = require('pg-boss')
const { credit, creditOnce } = require('./credit')

const pool = new Pool({ connectionString: process.env.DATABASE_URL })
const boss = new PgBoss(process.env.DATABASE_URL)
pool.on('error', console.error)
boss.on('error', console.error)

const handlers = {
  outside: () => credit(pool),
  key: (job) => creditOnce(pool, job.data.payment),
  async transaction (job) {
    const client = await pool.connect()
    try {
      await client.query('begin')
      await credit(client)
      await boss.complete('credit', job.id, null, { db: { executeSql: (sql, values) => client.query(sql, values) } })
      await client.query('commit')
    } finally {
      client.release(true) // closing the connection rolls back
    }
  }
}

async function main (mode) {
  await boss.start()
  if (mode !== 'setup') {
    return boss.work('credit', ([job]) => handlers[mode](job))
  }
  await boss.createQueue('credit')
  await boss.send('credit', { payment: 'p1' })
  await boss.stop({ graceful: false })
  process.exit(0)
}

main(process.argv[2])
