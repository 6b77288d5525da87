// usage: node graphile-worker.js setup|transaction|key|outside
const { run, makeWorkerUtils } = require('graphile-worker')
const { credit, creditOnce } = require('./credit')

const connectionString = process.env.DATABASE_URL

const handlers = {
  outside: (payload, helpers) => credit(helpers),
  key: (payload, helpers) => creditOnce(helpers, payload.payment),
  // The library has no transaction for a job, so the handler deletes the job in its own.
  transaction: (payload, helpers) => helpers.query(`
    with job as (delete from graphile_worker._private_jobs where id = $1 returning id)
    update accounts set balance = balance + 10 from job where accounts.id = 1`, [helpers.job.id])
}

async function main (mode) {
  if (mode !== 'setup') {
    return run({ connectionString, taskList: { credit: handlers[mode] } })
  }
  const utils = await makeWorkerUtils({ connectionString })
  await utils.migrate()
  await utils.addJob('credit', { payment: 'p1' })
  await utils.release()
}

main(process.argv[2])
