-- Without its arguments, a project's own uuidv7 can't be told from the built-in ones.
create function uuidv7(at timestamptz default now()) returns uuid language sql as 'select gen_random_uuid()'

comment on function uuidv7 is 'own'

alter function uuidv7 parallel safe

alter function uuidv7 rename to own

alter function uuidv7 owner to postgres

grant execute on function uuidv7 to public

revoke execute on routine uuidv7 from public

drop function uuidv7

comment on function public.uuidv7 is 'own'; alter function uuidv7(timestamptz) parallel safe; grant execute on function uuidv7(timestamptz) to public

create function uuidv4() returns uuid language sql as 'select gen_random_uuid()'

begin; revoke execute on function uuidv4() from public; select pronamespace::regnamespace::text, proacl from pg_proc where proname = 'uuidv4' order by 1; rollback
