create table users (
    id int primary key, email text, password_hash text, api_token text, first_name text, last_name text,
    city text, country text, tokens int, updated timestamptz
);
insert into users values (1, 'ann@example.com', 'c2VjcmV0LWhhc2g', 'tok-4f9a7c21', 'Ann', 'Lee', 'Oslo', 'Norway', 100, null);
create table logins (user_id int, note text);
