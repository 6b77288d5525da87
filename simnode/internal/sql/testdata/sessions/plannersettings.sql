-- Every setting of the planner takes other values than its default.
select name, set_config(name, '3', true), set_config(name, '1024', true), set_config(name, '20kB', true), set_config(name, '1.5GB', true)
from unnest('{min_parallel_table_scan_size, min_parallel_index_scan_size, effective_cache_size, log_parameter_max_length}'::text[]) name

set min_parallel_table_scan_size = 0; set min_parallel_index_scan_size = '1MB'; set temp_buffers = '16MB'; set backend_flush_after = 2;
set vacuum_cost_delay = '1.5ms'; set random_page_cost = 1234567.891; set parallel_setup_cost = 0; set cpu_tuple_cost = 1e-5;
set force_parallel_mode = false; set constraint_exclusion = 1; set synchronous_commit = no;
select name, setting, unit, current_setting(name) from pg_settings where name in ('min_parallel_table_scan_size', 'min_parallel_index_scan_size',
  'temp_buffers', 'backend_flush_after', 'vacuum_cost_delay', 'random_page_cost', 'parallel_setup_cost', 'cpu_tuple_cost', 'force_parallel_mode',
  'constraint_exclusion', 'synchronous_commit') order by 1

set min_parallel_table_scan_size = -1

set min_parallel_table_scan_size = '1s'

set vacuum_cost_delay = '1s'

set random_page_cost = '1kB'

set random_page_cost = '010'; show random_page_cost

set plan_cache_mode = on
