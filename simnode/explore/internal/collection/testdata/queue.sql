create table accounts (id int primary key, balance int not null, paid_until timestamptz not null default '2040-01-01Z');
insert into accounts (id, balance) values (1, 100);
create table ledger (job bigint, cents int not null, booked timestamptz not null default now());
create table processed (key text primary key);
create table jobs (
	id bigserial primary key, cents int not null, state text not null default 'queued',
	run_at timestamptz not null default now(), n int not null default 0, taken_on text, until timestamptz, problem text
);
create table job_errors (job bigint not null, message text not null);
create table runners (name text primary key, seen timestamptz not null);
create table invoices (id serial primary key, is_billed bool not null default false, billed int not null default 0);
create table stream (position int primary key, cents int not null);
create table checkpoint (position int not null);
insert into checkpoint values (0);
