// Package vector has the values of the extension pgvector: vector and halfvec (Dense) and sparsevec
// (Sparse), with their text and binary forms, their order, their arithmetic and their distances.
// Package extensions binds them to SQL functions. Errors are *sqlerr.Error, with the codes and
// messages of pgvector 0.8. Open vector.go first.
//
// There are casts between the three types, from arrays of integer, real, double precision and numeric, and from
// vector and halfvec to real[]. The distances <~> and <%> take bit. EXPLAIN of a search shows a sort. The settings of
// hnsw and ivfflat exist in every session and are checked, but pg_settings and SHOW ALL omit them. ivfflat sends no
// notice about low recall, and needs no maintenance_work_mem. "bash .ci/run pg18" compares the simulator with
// pgvector on PostgreSQL 18.
package vector
