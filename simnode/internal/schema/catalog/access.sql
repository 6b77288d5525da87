-- view pg_policies
SELECT n.nspname AS schemaname, c.relname AS tablename, p.polname AS policyname,
       CASE WHEN p.polpermissive THEN 'PERMISSIVE' ELSE 'RESTRICTIVE' END AS permissive,
       CASE WHEN 0 = ANY (p.polroles) THEN '{public}'::name[] ELSE ARRAY(SELECT rolname FROM pg_authid a WHERE a.oid = ANY (p.polroles) ORDER BY 1) END AS roles,
       CASE p.polcmd WHEN 'r' THEN 'SELECT' WHEN 'a' THEN 'INSERT' WHEN 'w' THEN 'UPDATE' WHEN 'd' THEN 'DELETE' ELSE 'ALL' END AS cmd,
       pg_get_expr(p.polqual, c.oid) AS qual, pg_get_expr(p.polwithcheck, c.oid) AS with_check
FROM pg_policy p JOIN pg_class c ON c.oid = p.polrelid JOIN pg_namespace n ON n.oid = c.relnamespace

-- view pg_publication_tables
SELECT p.pubname, n.nspname AS schemaname, c.relname AS tablename,
       (SELECT array_agg(attname ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped) AS attnames, NULL::text AS rowfilter
FROM pg_publication p
     CROSS JOIN pg_get_publication_tables(p.pubname::text) sent
     JOIN pg_class c ON c.oid = sent.relid
     JOIN pg_namespace n ON n.oid = c.relnamespace
