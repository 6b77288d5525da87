-- view information_schema_catalog_name
SELECT current_database() AS catalog_name

-- view schemata
SELECT current_database() AS catalog_name, nspname AS schema_name, pg_get_userbyid(nspowner) AS schema_owner,
       NULL::name AS default_character_set_catalog, NULL::name AS default_character_set_schema, NULL::name AS default_character_set_name,
       NULL::varchar AS sql_path
FROM pg_namespace
WHERE pg_has_role(nspowner, 'USAGE') OR has_schema_privilege(oid, 'CREATE, USAGE')

-- view tables
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
       CASE WHEN c.relpersistence = 't' THEN 'LOCAL TEMPORARY' WHEN c.relkind = 'v' THEN 'VIEW' WHEN c.relkind = 'f' THEN 'FOREIGN' ELSE 'BASE TABLE' END AS table_type,
       NULL::name AS self_referencing_column_name, NULL::varchar AS reference_generation, NULL::name AS user_defined_type_catalog,
       NULL::name AS user_defined_type_schema, NULL::name AS user_defined_type_name,
       CASE WHEN c.relkind IN ('r', 'p') OR pg_relation_is_updatable(c.oid, false) & 8 = 8 THEN 'YES' ELSE 'NO' END AS is_insertable_into,
       'NO' AS is_typed, NULL::varchar AS commit_action
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind IN ('r', 'v', 'f', 'p') AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_table_privilege(c.oid, 'DELETE, TRUNCATE, TRIGGER')
           OR has_any_column_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES'))

-- view columns
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name, a.attname AS column_name,
       a.attnum AS ordinal_position, CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, d.adrelid) END AS column_default,
       CASE WHEN a.attnotnull OR t.typtype = 'd' AND t.typnotnull THEN 'NO' ELSE 'YES' END AS is_nullable,
       CASE WHEN coalesce(b.typelem, t.typelem) <> 0 AND coalesce(b.typlen, t.typlen) = -1 THEN 'ARRAY'
            WHEN coalesce(b.typnamespace, t.typnamespace) = 11 THEN format_type(coalesce(b.oid, t.oid), NULL) ELSE 'USER-DEFINED' END AS data_type,
       _pg_char_max_length(y.id, y.mod) AS character_maximum_length, _pg_char_octet_length(y.id, y.mod) AS character_octet_length,
       _pg_numeric_precision(y.id, y.mod) AS numeric_precision, _pg_numeric_precision_radix(y.id, y.mod) AS numeric_precision_radix,
       _pg_numeric_scale(y.id, y.mod) AS numeric_scale, _pg_datetime_precision(y.id, y.mod) AS datetime_precision,
       _pg_interval_type(y.id, y.mod) AS interval_type, NULL::integer AS interval_precision, NULL::name AS character_set_catalog,
       NULL::name AS character_set_schema, NULL::name AS character_set_name,
       CASE WHEN l.collname IS NOT NULL THEN current_database() END AS collation_catalog,
       CASE WHEN l.collname IS NOT NULL THEN (SELECT nspname FROM pg_namespace WHERE oid = l.collnamespace) END AS collation_schema, l.collname AS collation_name,
       CASE WHEN t.typtype = 'd' THEN current_database() END AS domain_catalog, CASE WHEN t.typtype = 'd' THEN tn.nspname END AS domain_schema,
       CASE WHEN t.typtype = 'd' THEN t.typname END AS domain_name, current_database() AS udt_catalog, coalesce(bn.nspname, tn.nspname) AS udt_schema,
       coalesce(b.typname, t.typname) AS udt_name, NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
       NULL::integer AS maximum_cardinality, a.attnum::text AS dtd_identifier, 'NO' AS is_self_referencing,
       CASE WHEN a.attidentity IN ('a', 'd') THEN 'YES' ELSE 'NO' END AS is_identity,
       CASE a.attidentity WHEN 'a' THEN 'ALWAYS' WHEN 'd' THEN 'BY DEFAULT' END AS identity_generation,
       s.seqstart::text AS identity_start, s.seqincrement::text AS identity_increment, s.seqmax::text AS identity_maximum,
       s.seqmin::text AS identity_minimum, CASE WHEN s.seqcycle THEN 'YES' ELSE 'NO' END AS identity_cycle,
       CASE WHEN a.attgenerated <> '' THEN 'ALWAYS' ELSE 'NEVER' END AS is_generated,
       CASE WHEN a.attgenerated <> '' THEN pg_get_expr(d.adbin, d.adrelid) END AS generation_expression,
       CASE WHEN c.relkind IN ('r', 'p') OR pg_column_is_updatable(c.oid, a.attnum, false) THEN 'YES' ELSE 'NO' END AS is_updatable
FROM pg_attribute a
     JOIN pg_class c ON c.oid = a.attrelid
     JOIN pg_namespace n ON n.oid = c.relnamespace
     JOIN pg_type t ON t.oid = a.atttypid
     JOIN pg_namespace tn ON tn.oid = t.typnamespace
     LEFT JOIN pg_type b ON t.typtype = 'd' AND b.oid = t.typbasetype
     LEFT JOIN pg_namespace bn ON bn.oid = b.typnamespace
     LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
     LEFT JOIN pg_collation l ON l.oid = a.attcollation AND l.collname <> 'default'
     LEFT JOIN pg_depend o ON o.refobjid = CASE WHEN a.attidentity <> '' THEN a.attrelid END AND o.deptype = 'i' AND o.refclassid = 1259 AND o.refobjsubid = a.attnum AND o.classid = 1259
     LEFT JOIN pg_sequence s ON s.seqrelid = o.objid
     CROSS JOIN LATERAL (SELECT CASE WHEN t.typtype = 'd' THEN t.typbasetype ELSE a.atttypid END AS id,
                                CASE WHEN t.typtype = 'd' THEN t.typtypmod ELSE a.atttypmod END AS mod) y
WHERE a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'v', 'f', 'p') AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_column_privilege(c.oid, a.attnum, 'SELECT, INSERT, UPDATE, REFERENCES'))

-- view table_constraints
SELECT current_database() AS constraint_catalog, cn.nspname AS constraint_schema, o.conname AS constraint_name, current_database() AS table_catalog,
       n.nspname AS table_schema, c.relname AS table_name,
       CASE o.contype WHEN 'c' THEN 'CHECK' /*18 WHEN 'n' THEN 'CHECK' */ WHEN 'f' THEN 'FOREIGN KEY' WHEN 'p' THEN 'PRIMARY KEY' WHEN 'u' THEN 'UNIQUE' END AS constraint_type,
       CASE WHEN o.condeferrable THEN 'YES' ELSE 'NO' END AS is_deferrable, CASE WHEN o.condeferred THEN 'YES' ELSE 'NO' END AS initially_deferred,
       'YES' AS enforced,
       CASE WHEN o.contype = 'u' THEN CASE WHEN (SELECT i.indnullsnotdistinct FROM pg_index i WHERE i.indexrelid = o.conindid) THEN 'NO' ELSE 'YES' END END AS nulls_distinct
FROM pg_constraint o
     JOIN pg_namespace cn ON cn.oid = o.connamespace
     JOIN pg_class c ON c.oid = o.conrelid
     JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE o.contype NOT IN ('t', 'x') AND c.relkind IN ('r', 'p') AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_table_privilege(c.oid, 'DELETE, TRUNCATE, TRIGGER')
           OR has_any_column_privilege(c.oid, 'INSERT, UPDATE, REFERENCES'))
/*<18 UNION ALL
SELECT current_database(), n.nspname, n.oid::text || '_' || c.oid::text || '_' || a.attnum::text || '_not_null', current_database(),
       n.nspname, c.relname, 'CHECK', 'NO', 'NO', 'YES', NULL
FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE a.attnotnull AND a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'p') AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_table_privilege(c.oid, 'DELETE, TRUNCATE, TRIGGER')
           OR has_any_column_privilege(c.oid, 'INSERT, UPDATE, REFERENCES')) */

-- view key_column_usage
SELECT current_database() AS constraint_catalog, cn.nspname AS constraint_schema, o.conname AS constraint_name, current_database() AS table_catalog,
       n.nspname AS table_schema, c.relname AS table_name, a.attname AS column_name, k.n AS ordinal_position,
       CASE WHEN o.contype = 'f' THEN array_position(i.indkey::smallint[], o.confkey[k.n]) + 1 END AS position_in_unique_constraint
FROM pg_constraint o
     JOIN pg_namespace cn ON cn.oid = o.connamespace
     JOIN pg_class c ON c.oid = o.conrelid
     JOIN pg_namespace n ON n.oid = c.relnamespace
     CROSS JOIN LATERAL unnest(o.conkey) WITH ORDINALITY AS k(num, n)
     JOIN pg_attribute a ON a.attrelid = o.conrelid AND a.attnum = k.num
     LEFT JOIN pg_index i ON o.contype = 'f' AND i.indexrelid = o.conindid
WHERE o.contype IN ('p', 'u', 'f') AND c.relkind IN ('r', 'p') AND NOT a.attisdropped AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_column_privilege(c.oid, a.attnum, 'SELECT, INSERT, UPDATE, REFERENCES'))

-- view constraint_column_usage
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name, a.attname AS column_name,
       current_database() AS constraint_catalog, cn.nspname AS constraint_schema, o.conname AS constraint_name
FROM (SELECT DISTINCT p.conname, p.connamespace, CASE WHEN p.contype = 'f' THEN p.confrelid ELSE p.conrelid END AS rel,
             unnest(CASE WHEN p.contype = 'f' THEN p.confkey ELSE p.conkey END) AS num
      FROM pg_constraint p WHERE p.contype IN ('c', 'p', 'u', 'f' /*18 , 'n' */) AND p.conrelid <> 0) o
     JOIN pg_namespace cn ON cn.oid = o.connamespace
     JOIN pg_class c ON c.oid = o.rel
     JOIN pg_namespace n ON n.oid = c.relnamespace
     JOIN pg_attribute a ON a.attrelid = o.rel AND a.attnum = o.num
WHERE c.relkind IN ('r', 'p') AND NOT a.attisdropped AND pg_has_role(c.relowner, 'USAGE')

-- view constraint_table_usage
SELECT DISTINCT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
       current_database() AS constraint_catalog, cn.nspname AS constraint_schema, o.conname AS constraint_name
FROM pg_constraint o
     JOIN pg_namespace cn ON cn.oid = o.connamespace
     JOIN pg_class c ON c.oid = CASE WHEN o.contype = 'f' THEN o.confrelid ELSE o.conrelid END
     JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE o.contype IN ('f', 'p', 'u') AND c.relkind IN ('r', 'p') AND pg_has_role(c.relowner, 'USAGE')

-- view referential_constraints
SELECT current_database() AS constraint_catalog, cn.nspname AS constraint_schema, o.conname AS constraint_name,
       CASE WHEN u.conname IS NOT NULL THEN current_database() END AS unique_constraint_catalog, un.nspname AS unique_constraint_schema, u.conname AS unique_constraint_name,
       CASE o.confmatchtype WHEN 'f' THEN 'FULL' WHEN 'p' THEN 'PARTIAL' WHEN 's' THEN 'NONE' END AS match_option,
       CASE o.confupdtype WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT' WHEN 'r' THEN 'RESTRICT' WHEN 'a' THEN 'NO ACTION' END AS update_rule,
       CASE o.confdeltype WHEN 'c' THEN 'CASCADE' WHEN 'n' THEN 'SET NULL' WHEN 'd' THEN 'SET DEFAULT' WHEN 'r' THEN 'RESTRICT' WHEN 'a' THEN 'NO ACTION' END AS delete_rule
FROM pg_constraint o
     JOIN pg_namespace cn ON cn.oid = o.connamespace
     JOIN pg_class c ON c.oid = o.conrelid
     LEFT JOIN pg_constraint u ON u.conindid = o.conindid AND u.contype IN ('p', 'u') AND u.conrelid = o.confrelid
     LEFT JOIN pg_namespace un ON un.oid = u.connamespace
WHERE o.contype = 'f'
      AND (pg_has_role(c.relowner, 'USAGE') OR has_table_privilege(c.oid, 'DELETE, TRUNCATE, TRIGGER')
           OR has_any_column_privilege(c.oid, 'INSERT, UPDATE, REFERENCES'))

-- view check_constraints
SELECT current_database() AS constraint_catalog, n.nspname AS constraint_schema, o.conname AS constraint_name,
       /*<17 substring(pg_get_constraintdef(o.oid) FROM 7) */ /*17 pg_get_expr(o.conbin, o.conrelid) */ AS check_clause
FROM pg_constraint o LEFT JOIN pg_namespace n ON n.oid = o.connamespace
WHERE o.contype = 'c'
      AND pg_has_role(coalesce((SELECT relowner FROM pg_class WHERE oid = o.conrelid), (SELECT typowner FROM pg_type WHERE oid = o.contypid)), 'USAGE')
/*17 UNION ALL
SELECT current_database(), n.nspname, o.conname,
       coalesce((SELECT attname::text FROM pg_attribute WHERE attrelid = o.conrelid AND attnum = o.conkey[1]), 'VALUE') || ' IS NOT NULL'
FROM pg_constraint o LEFT JOIN pg_namespace n ON n.oid = o.connamespace
WHERE o.contype = 'n'
      AND pg_has_role(coalesce((SELECT relowner FROM pg_class WHERE oid = o.conrelid), (SELECT typowner FROM pg_type WHERE oid = o.contypid)), 'USAGE') */
/*<18 UNION ALL
SELECT current_database(), n.nspname, n.oid::text || '_' || c.oid::text || '_' || a.attnum::text || '_not_null', a.attname || ' IS NOT NULL'
FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE a.attnotnull AND a.attnum > 0 AND NOT a.attisdropped AND c.relkind IN ('r', 'p') AND pg_has_role(c.relowner, 'USAGE') */

-- view views
SELECT current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name,
       CASE WHEN pg_has_role(c.relowner, 'USAGE') THEN pg_get_viewdef(c.oid) END AS view_definition,
       CASE WHEN 'check_option=cascaded' = ANY (c.reloptions) THEN 'CASCADED' WHEN 'check_option=local' = ANY (c.reloptions) THEN 'LOCAL' ELSE 'NONE' END AS check_option,
       CASE WHEN pg_relation_is_updatable(c.oid, false) & 20 = 20 THEN 'YES' ELSE 'NO' END AS is_updatable,
       CASE WHEN pg_relation_is_updatable(c.oid, false) & 8 = 8 THEN 'YES' ELSE 'NO' END AS is_insertable_into,
       CASE WHEN EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = c.oid AND g.tgtype & 81 = 81) THEN 'YES' ELSE 'NO' END AS is_trigger_updatable,
       CASE WHEN EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = c.oid AND g.tgtype & 73 = 73) THEN 'YES' ELSE 'NO' END AS is_trigger_deletable,
       CASE WHEN EXISTS (SELECT FROM pg_trigger g WHERE g.tgrelid = c.oid AND g.tgtype & 69 = 69) THEN 'YES' ELSE 'NO' END AS is_trigger_insertable_into
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'v' AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_table_privilege(c.oid, 'DELETE, TRUNCATE, TRIGGER')
           OR has_any_column_privilege(c.oid, 'SELECT, INSERT, UPDATE, REFERENCES'))

-- view view_table_usage
SELECT DISTINCT current_database() AS view_catalog, vn.nspname AS view_schema, v.relname AS view_name, current_database() AS table_catalog,
       n.nspname AS table_schema, c.relname AS table_name
FROM pg_class v
     JOIN pg_namespace vn ON vn.oid = v.relnamespace
     JOIN pg_rewrite r ON r.ev_class = v.oid
     JOIN pg_depend d ON d.classid = 2618 AND d.objid = r.oid AND d.refclassid = 1259 AND d.refobjid <> v.oid
     JOIN pg_class c ON c.oid = d.refobjid
     JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE v.relkind = 'v' AND c.relkind IN ('r', 'v', 'f', 'p') AND pg_has_role(c.relowner, 'USAGE')

-- view sequences
SELECT current_database() AS sequence_catalog, n.nspname AS sequence_schema, c.relname AS sequence_name, format_type(s.seqtypid, NULL) AS data_type,
       _pg_numeric_precision(s.seqtypid, -1) AS numeric_precision, 2 AS numeric_precision_radix, 0 AS numeric_scale, s.seqstart::text AS start_value,
       s.seqmin::text AS minimum_value, s.seqmax::text AS maximum_value, s.seqincrement::text AS increment, CASE WHEN s.seqcycle THEN 'YES' ELSE 'NO' END AS cycle_option
FROM pg_sequence s JOIN pg_class c ON c.oid = s.seqrelid JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 1259 AND d.objid = c.oid AND d.deptype = 'i') AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_sequence_privilege(s.seqrelid, 'SELECT, UPDATE, USAGE'))

-- view triggers
SELECT current_database() AS trigger_catalog, n.nspname AS trigger_schema, t.tgname AS trigger_name, e.name AS event_manipulation,
       current_database() AS event_object_catalog, n.nspname AS event_object_schema, c.relname AS event_object_table,
       rank() OVER (PARTITION BY n.nspname, c.relname, e.bit, t.tgtype & 1, t.tgtype & 66 ORDER BY t.tgname) AS action_order,
       CASE WHEN pg_has_role(c.relowner, 'USAGE') THEN substring(pg_get_triggerdef(t.oid) FROM ' WHEN \((.*)\) EXECUTE ') END AS action_condition,
       substring(pg_get_triggerdef(t.oid) FROM 'EXECUTE .*$') AS action_statement,
       CASE WHEN t.tgtype & 1 = 1 THEN 'ROW' ELSE 'STATEMENT' END AS action_orientation,
       CASE t.tgtype & 66 WHEN 2 THEN 'BEFORE' WHEN 64 THEN 'INSTEAD OF' ELSE 'AFTER' END AS action_timing,
       t.tgoldtable AS action_reference_old_table, t.tgnewtable AS action_reference_new_table, NULL::name AS action_reference_old_row,
       NULL::name AS action_reference_new_row, NULL::timestamptz AS created
FROM pg_trigger t
     JOIN pg_class c ON c.oid = t.tgrelid
     JOIN pg_namespace n ON n.oid = c.relnamespace
     JOIN (VALUES (4, 'INSERT'), (8, 'DELETE'), (16, 'UPDATE')) e(bit, name) ON t.tgtype & e.bit <> 0
WHERE NOT t.tgisinternal AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_table_privilege(c.oid, 'DELETE, TRUNCATE, TRIGGER')
           OR has_any_column_privilege(c.oid, 'INSERT, UPDATE, REFERENCES'))

-- view triggered_update_columns
SELECT current_database() AS trigger_catalog, n.nspname AS trigger_schema, t.tgname AS trigger_name, current_database() AS event_object_catalog,
       n.nspname AS event_object_schema, c.relname AS event_object_table, a.attname AS event_object_column
FROM pg_trigger t
     JOIN pg_class c ON c.oid = t.tgrelid
     JOIN pg_namespace n ON n.oid = c.relnamespace
     JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = ANY (t.tgattr)
WHERE NOT t.tgisinternal AND NOT pg_is_other_temp_schema(n.oid)
      AND (pg_has_role(c.relowner, 'USAGE') OR has_column_privilege(c.oid, a.attnum, 'INSERT, UPDATE, REFERENCES'))

-- view enabled_roles
SELECT rolname AS role_name FROM pg_authid WHERE pg_has_role(oid, 'USAGE')

-- view routines
SELECT current_database() AS specific_catalog, n.nspname AS specific_schema, p.proname || '_' || p.oid::text AS specific_name,
       current_database() AS routine_catalog, n.nspname AS routine_schema, p.proname AS routine_name,
       CASE p.prokind WHEN 'f' THEN 'FUNCTION' WHEN 'p' THEN 'PROCEDURE' END AS routine_type, NULL::name AS module_catalog, NULL::name AS module_schema,
       NULL::name AS module_name, NULL::name AS udt_catalog, NULL::name AS udt_schema, NULL::name AS udt_name,
       CASE WHEN p.prokind = 'p' THEN NULL WHEN t.typelem <> 0 AND t.typlen = -1 THEN 'ARRAY' WHEN t.typnamespace = 11 THEN format_type(t.oid, NULL) ELSE 'USER-DEFINED' END AS data_type,
       NULL::integer AS character_maximum_length, NULL::integer AS character_octet_length, NULL::name AS character_set_catalog,
       NULL::name AS character_set_schema, NULL::name AS character_set_name, NULL::name AS collation_catalog, NULL::name AS collation_schema,
       NULL::name AS collation_name, NULL::integer AS numeric_precision, NULL::integer AS numeric_precision_radix, NULL::integer AS numeric_scale,
       NULL::integer AS datetime_precision, NULL::varchar AS interval_type, NULL::integer AS interval_precision,
       CASE WHEN p.prokind <> 'p' THEN current_database() END AS type_udt_catalog, CASE WHEN p.prokind <> 'p' THEN tn.nspname END AS type_udt_schema,
       CASE WHEN p.prokind <> 'p' THEN t.typname END AS type_udt_name, NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name,
       NULL::integer AS maximum_cardinality, CASE WHEN p.prokind <> 'p' THEN '0' END AS dtd_identifier,
       CASE WHEN l.lanname = 'sql' THEN 'SQL' ELSE 'EXTERNAL' END AS routine_body,
       CASE WHEN pg_has_role(p.proowner, 'USAGE') THEN p.prosrc END AS routine_definition,
       CASE WHEN l.lanname = 'c' THEN p.prosrc END AS external_name, upper(l.lanname::text) AS external_language, 'GENERAL' AS parameter_style,
       CASE WHEN p.provolatile = 'i' THEN 'YES' ELSE 'NO' END AS is_deterministic, 'MODIFIES' AS sql_data_access,
       CASE WHEN p.prokind <> 'p' THEN CASE WHEN p.proisstrict THEN 'YES' ELSE 'NO' END END AS is_null_call, NULL::varchar AS sql_path, 'YES' AS schema_level_routine,
       0 AS max_dynamic_result_sets, NULL::varchar AS is_user_defined_cast, NULL::varchar AS is_implicitly_invocable,
       CASE WHEN p.prosecdef THEN 'DEFINER' ELSE 'INVOKER' END AS security_type, NULL::name AS to_sql_specific_catalog, NULL::name AS to_sql_specific_schema,
       NULL::name AS to_sql_specific_name, 'NO' AS as_locator, NULL::timestamptz AS created, NULL::timestamptz AS last_altered,
       NULL::varchar AS new_savepoint_level, 'NO' AS is_udt_dependent, NULL::varchar AS result_cast_from_data_type, NULL::varchar AS result_cast_as_locator,
       NULL::integer AS result_cast_char_max_length, NULL::integer AS result_cast_char_octet_length, NULL::name AS result_cast_char_set_catalog,
       NULL::name AS result_cast_char_set_schema, NULL::name AS result_cast_char_set_name, NULL::name AS result_cast_collation_catalog,
       NULL::name AS result_cast_collation_schema, NULL::name AS result_cast_collation_name, NULL::integer AS result_cast_numeric_precision,
       NULL::integer AS result_cast_numeric_precision_radix, NULL::integer AS result_cast_numeric_scale, NULL::integer AS result_cast_datetime_precision,
       NULL::varchar AS result_cast_interval_type, NULL::integer AS result_cast_interval_precision, NULL::name AS result_cast_type_udt_catalog,
       NULL::name AS result_cast_type_udt_schema, NULL::name AS result_cast_type_udt_name, NULL::name AS result_cast_scope_catalog,
       NULL::name AS result_cast_scope_schema, NULL::name AS result_cast_scope_name, NULL::integer AS result_cast_maximum_cardinality,
       NULL::name AS result_cast_dtd_identifier
FROM pg_proc p
     JOIN pg_namespace n ON n.oid = p.pronamespace
     JOIN pg_language l ON l.oid = p.prolang
     LEFT JOIN pg_type t ON t.oid = p.prorettype AND p.prokind <> 'p'
     LEFT JOIN pg_namespace tn ON tn.oid = t.typnamespace
WHERE p.prokind IN ('f', 'p') AND (pg_has_role(p.proowner, 'USAGE') OR has_function_privilege(p.oid, 'EXECUTE'))

-- view domains
SELECT current_database() AS domain_catalog, n.nspname AS domain_schema, t.typname AS domain_name,
       CASE WHEN t.typelem <> 0 AND t.typlen = -1 THEN 'ARRAY' WHEN b.typnamespace = 11 THEN format_type(t.typbasetype, NULL) ELSE 'USER-DEFINED' END AS data_type,
       _pg_char_max_length(t.typbasetype, t.typtypmod) AS character_maximum_length, _pg_char_octet_length(t.typbasetype, t.typtypmod) AS character_octet_length,
       NULL::name AS character_set_catalog, NULL::name AS character_set_schema, NULL::name AS character_set_name,
       CASE WHEN l.collname IS NOT NULL THEN current_database() END AS collation_catalog, CASE WHEN l.collname IS NOT NULL THEN 'pg_catalog' END AS collation_schema,
       l.collname AS collation_name, _pg_numeric_precision(t.typbasetype, t.typtypmod) AS numeric_precision,
       _pg_numeric_precision_radix(t.typbasetype, t.typtypmod) AS numeric_precision_radix, _pg_numeric_scale(t.typbasetype, t.typtypmod) AS numeric_scale,
       _pg_datetime_precision(t.typbasetype, t.typtypmod) AS datetime_precision, _pg_interval_type(t.typbasetype, t.typtypmod) AS interval_type,
       NULL::integer AS interval_precision, t.typdefault AS domain_default, current_database() AS udt_catalog, bn.nspname AS udt_schema,
       b.typname AS udt_name, NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name, NULL::integer AS maximum_cardinality,
       '1' AS dtd_identifier
FROM pg_type t
     JOIN pg_namespace n ON n.oid = t.typnamespace
     JOIN pg_type b ON b.oid = t.typbasetype
     JOIN pg_namespace bn ON bn.oid = b.typnamespace
     LEFT JOIN pg_collation l ON l.oid = t.typcollation AND l.collname <> 'default'
WHERE t.typtype = 'd' AND (pg_has_role(t.typowner, 'USAGE') OR has_type_privilege(t.oid, 'USAGE'))

-- view domain_constraints
SELECT current_database() AS constraint_catalog, cn.nspname AS constraint_schema, o.conname AS constraint_name, current_database() AS domain_catalog,
       n.nspname AS domain_schema, t.typname AS domain_name, CASE WHEN o.condeferrable THEN 'YES' ELSE 'NO' END AS is_deferrable,
       CASE WHEN o.condeferred THEN 'YES' ELSE 'NO' END AS initially_deferred
FROM pg_constraint o
     JOIN pg_namespace cn ON cn.oid = o.connamespace
     JOIN pg_type t ON t.oid = o.contypid
     JOIN pg_namespace n ON n.oid = t.typnamespace
WHERE (pg_has_role(t.typowner, 'USAGE') OR has_type_privilege(t.oid, 'USAGE'))

-- view table_privileges
SELECT pg_get_userbyid(p.grantor) AS grantor, CASE p.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(p.grantee) END AS grantee,
       current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name, p.privilege_type,
       CASE WHEN p.is_grantable OR p.grantee <> 0 AND pg_has_role(p.grantee, c.relowner, 'USAGE') THEN 'YES' ELSE 'NO' END AS is_grantable,
       CASE WHEN p.privilege_type = 'SELECT' THEN 'YES' ELSE 'NO' END AS with_hierarchy
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) p
WHERE c.relkind IN ('r', 'v', 'f', 'p') /*17 AND p.privilege_type <> 'MAINTAIN' */ AND (p.grantee = 0 OR pg_has_role(p.grantor, 'USAGE') OR pg_has_role(p.grantee, 'USAGE'))

-- view character_sets
SELECT NULL::name AS character_set_catalog, NULL::name AS character_set_schema, 'UTF8'::name AS character_set_name, 'UCS'::name AS character_repertoire,
       'UTF8'::name AS form_of_use, current_database() AS default_collate_catalog, 'pg_catalog'::name AS default_collate_schema, 'C'::name AS default_collate_name

-- view collations
SELECT current_database() AS collation_catalog, n.nspname AS collation_schema, c.collname AS collation_name, 'NO PAD' AS pad_attribute
FROM pg_collation c JOIN pg_namespace n ON n.oid = c.collnamespace

-- view view_column_usage
SELECT DISTINCT current_database() AS view_catalog, vn.nspname AS view_schema, v.relname AS view_name,
       current_database() AS table_catalog, tn.nspname AS table_schema, t.relname AS table_name, a.attname AS column_name
FROM pg_depend d
     JOIN pg_class v ON v.oid = d.objid JOIN pg_namespace vn ON vn.oid = v.relnamespace
     JOIN pg_class t ON t.oid = d.refobjid JOIN pg_namespace tn ON tn.oid = t.relnamespace
     JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum = d.refobjsubid
WHERE d.classid = 'pg_rewrite'::regclass AND v.relkind = 'v' AND pg_has_role(t.relowner, 'USAGE')

-- view parameters
SELECT current_database() AS specific_catalog, n.nspname AS specific_schema, p.proname || '_' || p.oid::text AS specific_name, a.place AS ordinal_position,
       CASE p.proargmodes[a.place] WHEN 'o' THEN 'OUT' WHEN 't' THEN 'OUT' WHEN 'b' THEN 'INOUT' ELSE 'IN' END AS parameter_mode,
       'NO' AS is_result, 'NO' AS as_locator, nullif(p.proargnames[a.place], '') AS parameter_name,
       CASE WHEN t.typelem <> 0 AND t.typlen = -1 THEN 'ARRAY' WHEN t.typnamespace = 11 THEN format_type(t.oid, NULL) ELSE 'USER-DEFINED' END AS data_type,
       NULL::integer AS character_maximum_length, NULL::integer AS character_octet_length, NULL::name AS character_set_catalog,
       NULL::name AS character_set_schema, NULL::name AS character_set_name, NULL::name AS collation_catalog, NULL::name AS collation_schema,
       NULL::name AS collation_name, NULL::integer AS numeric_precision, NULL::integer AS numeric_precision_radix, NULL::integer AS numeric_scale,
       NULL::integer AS datetime_precision, NULL::varchar AS interval_type, NULL::integer AS interval_precision,
       current_database() AS udt_catalog, tn.nspname AS udt_schema, t.typname AS udt_name, NULL::name AS scope_catalog, NULL::name AS scope_schema,
       NULL::name AS scope_name, NULL::integer AS maximum_cardinality, a.place::text AS dtd_identifier,
       CASE WHEN pg_has_role(p.proowner, 'USAGE') THEN pg_get_function_arg_default(p.oid, a.place::integer) END AS parameter_default
FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace,
     unnest(coalesce(p.proallargtypes, p.proargtypes::oid[])) WITH ORDINALITY a (type, place)
     JOIN pg_type t ON t.oid = a.type JOIN pg_namespace tn ON tn.oid = t.typnamespace
WHERE (pg_has_role(p.proowner, 'USAGE') OR has_function_privilege(p.oid, 'EXECUTE'))

-- view element_types
SELECT current_database() AS object_catalog, n.nspname AS object_schema, o.name AS object_name, o.kind AS object_type, o.place::text AS collection_type_identifier,
       CASE WHEN e.typnamespace = 11 THEN format_type(e.oid, NULL) ELSE 'USER-DEFINED' END AS data_type,
       NULL::integer AS character_maximum_length, NULL::integer AS character_octet_length, NULL::name AS character_set_catalog,
       NULL::name AS character_set_schema, NULL::name AS character_set_name, CASE WHEN k.oid IS NOT NULL THEN current_database() END AS collation_catalog,
       CASE WHEN k.oid IS NOT NULL THEN 'pg_catalog' END AS collation_schema, k.collname AS collation_name, NULL::integer AS numeric_precision,
       NULL::integer AS numeric_precision_radix, NULL::integer AS numeric_scale, NULL::integer AS datetime_precision, NULL::varchar AS interval_type,
       NULL::integer AS interval_precision, /*<17 NULL::varchar AS domain_default, */ current_database() AS udt_catalog, en.nspname AS udt_schema,
       e.typname AS udt_name, NULL::name AS scope_catalog, NULL::name AS scope_schema, NULL::name AS scope_name, NULL::integer AS maximum_cardinality,
       'a' || o.place::text AS dtd_identifier
FROM (SELECT c.relnamespace, c.relname::text, CASE c.relkind WHEN 'c' THEN 'USER-DEFINED TYPE' ELSE 'TABLE' END, a.attnum, a.atttypid, a.attcollation
      FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
      WHERE c.relkind IN ('r', 'v', 'f', 'c', 'p') AND a.attnum > 0 AND NOT a.attisdropped
            AND (pg_has_role(c.relowner, 'USAGE') OR CASE c.relkind WHEN 'c' THEN has_type_privilege(c.reltype, 'USAGE')
                 ELSE has_column_privilege(c.oid, a.attnum, 'SELECT, INSERT, UPDATE, REFERENCES') END)
      UNION ALL
      SELECT typnamespace, typname::text, 'DOMAIN', 1, typbasetype, typcollation FROM pg_type t
      WHERE typtype = 'd' AND (pg_has_role(t.typowner, 'USAGE') OR has_type_privilege(t.oid, 'USAGE'))
      UNION ALL
      SELECT p.pronamespace, p.proname || '_' || p.oid::text, 'ROUTINE', a.place - 1, a.type, 0::oid
      FROM pg_proc p, unnest(p.prorettype || coalesce(p.proallargtypes, p.proargtypes::oid[])) WITH ORDINALITY a (type, place)
      WHERE (pg_has_role(p.proowner, 'USAGE') OR has_function_privilege(p.oid, 'EXECUTE'))
     ) o (schema, name, kind, place, type, collator)
     JOIN pg_type t ON t.oid = o.type AND t.typlen = -1 JOIN pg_type e ON e.oid = t.typelem
     JOIN pg_namespace n ON n.oid = o.schema JOIN pg_namespace en ON en.oid = e.typnamespace
     LEFT JOIN pg_collation k ON k.oid = o.collator AND k.collname <> 'default'

-- view column_privileges
SELECT DISTINCT pg_get_userbyid(p.grantor) AS grantor, CASE p.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(p.grantee) END AS grantee,
       current_database() AS table_catalog, n.nspname AS table_schema, c.relname AS table_name, a.attname AS column_name, p.privilege_type,
       CASE WHEN p.is_grantable OR p.grantee <> 0 AND pg_has_role(p.grantee, c.relowner, 'USAGE') THEN 'YES' ELSE 'NO' END AS is_grantable
FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_attribute a ON a.attrelid = c.oid,
     aclexplode(coalesce(c.relacl, acldefault('r', c.relowner)) || a.attacl) p
WHERE c.relkind IN ('r', 'v', 'f', 'p') AND a.attnum > 0 AND NOT a.attisdropped AND p.privilege_type IN ('INSERT', 'SELECT', 'UPDATE', 'REFERENCES')
      AND (p.grantee = 0 OR pg_has_role(p.grantor, 'USAGE') OR pg_has_role(p.grantee, 'USAGE'))

-- view routine_privileges
SELECT pg_get_userbyid(p.grantor) AS grantor, CASE p.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(p.grantee) END AS grantee,
       current_database() AS specific_catalog, n.nspname AS specific_schema, f.proname || '_' || f.oid::text AS specific_name,
       current_database() AS routine_catalog, n.nspname AS routine_schema, f.proname AS routine_name, p.privilege_type,
       CASE WHEN p.is_grantable OR p.grantee <> 0 AND pg_has_role(p.grantee, f.proowner, 'USAGE') THEN 'YES' ELSE 'NO' END AS is_grantable
FROM pg_proc f JOIN pg_namespace n ON n.oid = f.pronamespace, aclexplode(coalesce(f.proacl, acldefault('f', f.proowner))) p
WHERE (p.grantee = 0 OR pg_has_role(p.grantor, 'USAGE') OR pg_has_role(p.grantee, 'USAGE'))

-- view udt_privileges
SELECT pg_get_userbyid(p.grantor) AS grantor, CASE p.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(p.grantee) END AS grantee,
       current_database() AS udt_catalog, n.nspname AS udt_schema, t.typname AS udt_name, 'TYPE USAGE' AS privilege_type,
       CASE WHEN p.is_grantable OR p.grantee <> 0 AND pg_has_role(p.grantee, t.typowner, 'USAGE') THEN 'YES' ELSE 'NO' END AS is_grantable
FROM pg_type t JOIN pg_namespace n ON n.oid = t.typnamespace, aclexplode(coalesce(t.typacl, acldefault('T', t.typowner))) p
WHERE t.typtype = 'c' AND (p.grantee = 0 OR pg_has_role(p.grantor, 'USAGE') OR pg_has_role(p.grantee, 'USAGE'))

-- view usage_privileges
SELECT pg_get_userbyid(c.collowner) AS grantor, 'PUBLIC'::name AS grantee, current_database() AS object_catalog, n.nspname AS object_schema,
       c.collname AS object_name, 'COLLATION' AS object_type, 'USAGE' AS privilege_type, 'NO' AS is_grantable
FROM pg_collation c JOIN pg_namespace n ON n.oid = c.collnamespace
UNION ALL
SELECT pg_get_userbyid(p.grantor), CASE p.grantee WHEN 0 THEN 'PUBLIC' ELSE pg_get_userbyid(p.grantee) END, current_database(), n.nspname,
       o.name, o.kind, p.privilege_type, CASE WHEN p.is_grantable OR p.grantee <> 0 AND pg_has_role(p.grantee, o.owner, 'USAGE') THEN 'YES' ELSE 'NO' END
FROM (SELECT typnamespace, typname, 'DOMAIN', typowner, coalesce(typacl, acldefault('T', typowner)) FROM pg_type WHERE typtype = 'd'
      UNION ALL
      SELECT relnamespace, relname, 'SEQUENCE', relowner, relacl FROM pg_class WHERE relkind = 'S'
     ) o (schema, name, kind, owner, acl)
     JOIN pg_namespace n ON n.oid = o.schema, aclexplode(o.acl) p
WHERE p.privilege_type = 'USAGE' AND (p.grantee = 0 OR pg_has_role(p.grantor, 'USAGE') OR pg_has_role(p.grantee, 'USAGE'))

-- view role_table_grants
SELECT p.* FROM information_schema.table_privileges p
WHERE ARRAY[p.grantor, p.grantee] && ARRAY(SELECT role_name FROM information_schema.enabled_roles)

-- view role_column_grants
SELECT p.* FROM information_schema.column_privileges p
WHERE ARRAY[p.grantor, p.grantee] && ARRAY(SELECT role_name FROM information_schema.enabled_roles)

-- view role_routine_grants
SELECT p.* FROM information_schema.routine_privileges p
WHERE ARRAY[p.grantor, p.grantee] && ARRAY(SELECT role_name FROM information_schema.enabled_roles)

-- view role_udt_grants
SELECT p.* FROM information_schema.udt_privileges p
WHERE ARRAY[p.grantor, p.grantee] && ARRAY(SELECT role_name FROM information_schema.enabled_roles)

-- view role_usage_grants
SELECT p.* FROM information_schema.usage_privileges p
WHERE ARRAY[p.grantor, p.grantee] && ARRAY(SELECT role_name FROM information_schema.enabled_roles)

-- view data_type_privileges
SELECT current_database() AS object_catalog, n.nspname AS object_schema, o.name AS object_name, o.kind AS object_type, o.place::text AS dtd_identifier
FROM (SELECT c.relnamespace, c.relname::text, 'USER-DEFINED TYPE', a.attnum::bigint
      FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
      WHERE c.relkind = 'c' AND a.attnum > 0 AND NOT a.attisdropped AND (pg_has_role(c.relowner, 'USAGE') OR has_type_privilege(c.reltype, 'USAGE'))
      UNION ALL
      SELECT typnamespace, typname::text, 'DOMAIN', 1 FROM pg_type
      WHERE typtype = 'd' AND (pg_has_role(typowner, 'USAGE') OR has_type_privilege(oid, 'USAGE'))
      UNION ALL
      SELECT p.pronamespace, p.proname || '_' || p.oid::text, 'ROUTINE', CASE WHEN a.place > 1 OR p.prokind <> 'p' THEN a.place - 1 END
      FROM pg_proc p, unnest(p.prorettype || coalesce(p.proallargtypes, p.proargtypes::oid[])) WITH ORDINALITY a (type, place)
      WHERE pg_has_role(p.proowner, 'USAGE') OR has_function_privilege(p.oid, 'EXECUTE')
     ) o (schema, name, kind, place)
     JOIN pg_namespace n ON n.oid = o.schema
UNION ALL
SELECT table_catalog, table_schema, table_name, 'TABLE', dtd_identifier FROM information_schema.columns

-- view applicable_roles
SELECT pg_get_userbyid(m.member) AS grantee, pg_get_userbyid(m.role) AS role_name, CASE WHEN m.admin THEN 'YES' ELSE 'NO' END AS is_grantable
FROM (SELECT datdba, 'pg_database_owner'::regrole::oid, false FROM pg_database WHERE datname = current_database()
      UNION
      SELECT member, roleid, admin_option FROM pg_auth_members
     ) m (member, role, admin)
WHERE pg_has_role(m.member, 'USAGE')

-- view administrable_role_authorizations
SELECT r.* FROM information_schema.applicable_roles r WHERE r.is_grantable = 'YES'
