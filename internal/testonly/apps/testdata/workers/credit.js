// The writes that the handlers of both Node queues make.

exports.credit = (db) => db.query('update accounts set balance = balance + 10 where id = 1')

exports.creditOnce = (db, key) => db.query(`
  with first as (insert into credits (key) values ($1) on conflict do nothing returning key)
  update accounts set balance = balance + 10 from first where id = 1`, [key])
