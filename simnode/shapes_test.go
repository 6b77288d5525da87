package simnode_test

// shopSchema has {users} users with five orders each. Every tenth user has left its orders to a neighbour.
const shopSchema = `
create table users (
	id int primary key, email text not null unique, name text not null, country text not null, manager int,
	visits int not null default 0, profile jsonb not null, tags text[] not null, created timestamptz not null);
create table products (id int primary key, name text not null, category int not null, price numeric(10,2) not null);
create table orders (
	id int primary key, user_id int not null references users on delete cascade, product_id int not null references products,
	status text not null, quantity int not null check (quantity > 0), total numeric(10,2) not null, note text,
	created timestamptz not null);
create index on users (manager);
create index on orders (user_id);
insert into products select i, 'product ' || i, i % 10, i * 1.25 from generate_series(1, 200) i;
insert into users
	select i, 'user' || i || '@example.com', md5(i::text), 'country' || i % 20, nullif(i / 4, 0), 0,
		jsonb_build_object('plan', 'plan' || i % 5, 'age', 18 + i % 60, 'address', jsonb_build_object('city', 'city' || i % 100)),
		array['tag' || i % 7, 'tag' || i % 11], timestamptz '2024-01-01 00:00Z' + i * interval '10 minutes'
	from generate_series(1, {users}) i;
insert into orders
	select i, case when u % 10 = 0 then u - 1 else u end, i * 31 % 200 + 1, (array['new', 'paid', 'sent', 'done'])[i % 4 + 1],
		i % 5 + 1, i * 37 % 100000 / 100.0, 'note ' || md5(i::text), timestamptz '2024-01-01 00:00Z' + i * interval '3 minutes'
	from generate_series(1, 5 * {users}) i, lateral (select i * 13 % {users} + 1 as u) buyer;
set timezone = 'UTC'`

// shape is one kind of a test suite's work, for BenchmarkShapes. It leaves the shop as large as it was.
type shape struct {
	name string
	// statements make one round. $1 is the ID of the round's user. A statement that has that ID as {user}
	// is a new text in each round, and isn't prepared; it may also have the {round}.
	statements     []string
	setup, cleanup string
	// lifetime is the number of rounds after which cleanup and setup run again; 0 means no limit.
	lifetime int
}

func shapeOf(name string, statements ...string) shape {
	return shape{name: name, statements: statements}
}

func (s shape) between(setup, cleanup string) shape {
	s.setup, s.cleanup = setup, cleanup
	return s
}

func (s shape) upTo(rounds int) shape {
	s.lifetime = rounds
	return s
}

func shapes() []shape {
	const newOrder = "insert into orders values (-1, $1, 7, 'new', 1, 9.99, null, '2025-01-01')"
	return []shape{
		// Small reads.
		shapeOf("read_by_key", "select * from users where id = $1"),
		shapeOf("read_by_index", "select * from orders where user_id = $1 order by id"),
		shapeOf("page", "select id, email from users where id > $1 order by id limit 50"),
		shapeOf("small_join", `select u.name, o.total, p.name from users u join orders o on o.user_id = u.id
			join products p on p.id = o.product_id where u.id = $1 order by o.id`),
		shapeOf("any_array", "select id, status from orders where user_id = any(array[$1::int, $1 + 1, $1 + 5, $1 + 9]) order by id"),

		// Small writes.
		shapeOf("update_by_key", "update users set visits = visits + 1 where id = $1"),
		shapeOf("insert_serial", "insert into events (user_id, kind) values ($1, 'login') returning user_id").between(
			`create table events (id bigserial primary key, user_id int not null references users, kind text, at timestamptz default now());
			create index on events (user_id)`, "drop table events"),
		shapeOf("upsert", `insert into counters values ($1 % 500, 1)
			on conflict (id) do update set n = counters.n + 1 returning n`).between(
			"create table counters (id int primary key, n int)", "drop table counters"),
		shapeOf("transaction", "begin", "select visits from users where id = $1 for update", newOrder,
			"update users set visits = visits + 1 where id = $1", "delete from orders where id = -1", "commit"),
		shapeOf("rollback", "begin", newOrder, "savepoint s", "update orders set status = 'paid' where user_id = $1",
			"select count(*) from orders where user_id = $1", "rollback"),
		shapeOf("trigger", "update accounts set balance = balance + 1 where id = $1").between(
			`create table accounts (id int primary key, balance int);
			insert into accounts select id, 0 from users;
			create table audit (id bigserial primary key, account int, change int);
			create function audit() returns trigger language plpgsql as $$
			begin insert into audit (account, change) values (new.id, new.balance - old.balance); return new; end $$;
			create trigger audit after update on accounts for each row execute function audit()`,
			"drop table accounts, audit; drop function audit"),
		shapeOf("queue_claim", `update jobs set state = 'running' where id = (
			select id from jobs where state = 'ready' order by turn limit 1 for update skip locked) returning id`,
			"update jobs set state = 'ready', turn = turn + 100000 where state = 'running'").between(
			`create table jobs (id int primary key, state text not null, turn bigint not null);
			create index on jobs (state, turn);
			insert into jobs select id, 'ready', id from users`, "drop table jobs"),
		shapeOf("cascade", "begin", "delete from users where id = $1", "rollback"),

		// New texts.
		shapeOf("new_text_read", "select id, email, {round} from users where id = {user}"),
		shapeOf("new_text_join", `select u.name, o.total, {round} from users u join orders o on o.user_id = u.id
			join products p on p.id = o.product_id where u.id = {user} and o.status <> 'done' and p.price > 5 order by o.id`),
		shapeOf("new_text_write", "update orders set note = 'round {round}' where user_id = {user} and status = 'new'"),

		// Scans and aggregates.
		shapeOf("count", "select count(*) from orders"),
		shapeOf("filter", "select count(*), sum(total) from orders where total > 900 and status = 'paid'"),
		shapeOf("group", "select status, count(*), sum(total), avg(quantity), max(created) from orders group by status order by status"),
		shapeOf("group_many", "select user_id, sum(total * quantity) s from orders group by user_id having count(*) > 5 order by s desc, 1 limit 10"),
		shapeOf("group_by_day", "select date_trunc('day', created) d, count(*) from orders group by d order by d"),
		shapeOf("count_distinct", "select count(distinct product_id), count(distinct user_id) from orders"),
		shapeOf("all_rows", "select * from users order by id"),

		// Sorts.
		shapeOf("top", "select id, total from orders order by total desc, id limit 20"),
		shapeOf("sort", "select id from orders order by status, total, id offset 5000"),
		shapeOf("distinct_on", "select distinct on (product_id) product_id, id from orders order by product_id, created desc"),

		// Joins and subqueries.
		shapeOf("join", `select u.country, p.category, sum(o.total) from orders o join users u on u.id = o.user_id
			join products p on p.id = o.product_id group by 1, 2 order by 3, 2`),
		shapeOf("left_join", `select u.id, count(o.id) n from users u left join orders o on o.user_id = u.id
			group by u.id order by n desc, u.id limit 20`),
		shapeOf("exists", "select count(*) from users u where exists (select 1 from orders o where o.user_id = u.id and o.total > 900)"),
		shapeOf("not_exists", "select count(*) from users u where not exists (select 1 from orders o where o.user_id = u.id)"),
		shapeOf("in_subquery", "select count(*) from users where id in (select user_id from orders where status = 'paid')"),
		shapeOf("scalar_subquery", "select sum((select max(total) from orders o where o.user_id = u.id)) from users u"),
		shapeOf("lateral", `select sum(o.total) from users u,
			lateral (select total from orders where user_id = u.id order by created desc limit 2) o`),
		shapeOf("union", "select count(*) from (select user_id from orders where status = 'new' union select manager from users) ids"),
		shapeOf("window", `select sum(n), max(running) from (select row_number() over w n, sum(total) over w running
			from orders window w as (partition by user_id order by created)) ranked`),
		shapeOf("recursion", `with recursive staff as (select id, 0 depth from users where id = 2
			union all select u.id, depth + 1 from users u join staff on u.manager = staff.id) select count(*), max(depth) from staff`),

		// Values.
		shapeOf("jsonb_filter", `select count(*) from users where profile @> '{"plan": "plan1"}' and (profile->>'age')::int > 30`),
		shapeOf("jsonb_build", `select jsonb_agg(jsonb_build_object('id', id, 'city', profile #>> '{address,city}') order by id)
			from users where country = 'country3'`),
		shapeOf("arrays", "select count(*), count(distinct tag) from users, unnest(tags) tag where 'tag3' = any(tags)"),
		shapeOf("like", "select count(*) from orders where note like '%abc%'"),
		shapeOf("patterns", `select count(*) from users where email ilike '%USER1%' or name ~ '^[0-9]+a.*f$'`),

		// Bulk changes.
		shapeOf("bulk_update", "update users set visits = visits + 1 where id % 2 = 0"),
		shapeOf("bulk_insert_delete", "insert into archive select id, user_id, total from orders where status = 'done'",
			"delete from archive").between(
			"create table archive (id int primary key, user_id int references users, total numeric); create index on archive (user_id)",
			"drop table archive"),

		// Changes of filled tables' schemas.
		shapeOf("add_drop_column", "alter table copied add column flag boolean not null default false",
			"alter table copied drop column flag").between(
			"create table copied (like orders including all); insert into copied select * from orders", "drop table copied").
			upTo(1500), // a table has at most 1,600 columns, with the dropped ones
		shapeOf("create_drop_index", "create index by_created on orders (created)", "drop index by_created"),
		shapeOf("add_drop_check", "alter table orders add constraint positive check (total >= 0)",
			"alter table orders drop constraint positive"),
	}
}
