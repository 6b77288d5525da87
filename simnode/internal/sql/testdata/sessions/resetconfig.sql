-- set_config with NULL resets a setting.
set work_mem = '7MB'; set search_path = pg_catalog; set app.tenant = 'a'

select set_config('work_mem', null, true), set_config('search_path', null, true), set_config('app.tenant', null, true)

select current_setting('work_mem'), current_setting('search_path'), current_setting('app.tenant')

select set_config('work_mem', null, false), set_config('search_path', null, null), set_config('app.new', null, false)

select current_setting('work_mem'), current_setting('search_path'), current_setting('app.new')

select set_config('no_such_setting', null, false)
