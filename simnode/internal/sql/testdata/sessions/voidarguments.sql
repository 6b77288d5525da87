-- A call drops the parameters of type void: JDBC passes one for each output.
create function twice(a int, out b int) language sql as 'select 2 * a'; create function one() returns int return 1

prepare first (void, int) as select * from twice($1, $2) as result; execute first (null, 4)

prepare last (int, void) as select twice($1, $2); execute last (4, null)

prepare alone (void) as select * from one($1); execute alone (null)

prepare builtin (void, text, void) as select upper($1, $2, $3); execute builtin ('', 'a', null)

prepare missing (void) as select twice($1)

select twice(null::void, 1)

-- A function that reads the catalogs may be immutable, and have constant arguments.
select acldefault('p', 10), acldefault('t', 10)
