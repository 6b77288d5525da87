"""Prints what SQLAlchemy's inspector and Alembic's autogenerate find at DATABASE_URL."""
import json
import os
import warnings

import sqlalchemy as sa
from alembic.autogenerate import produce_migrations, render_python_code
from alembic.migration import MigrationContext

warnings.simplefilter("ignore")  # about types that SQLAlchemy doesn't know
conn = sa.create_engine(os.environ["DATABASE_URL"].replace("postgres:", "postgresql+psycopg2:", 1)).connect()
inspector = sa.inspect(conn)


def show(subject, *args, **options):
    found = getattr(inspector, "get_" + subject)(*args, **options)
    if subject.endswith("_names"):
        found = sorted(found)  # these queries have no ORDER BY
    for item in found if isinstance(found, list) else [found]:
        print(subject, *args, json.dumps(item, default=repr, sort_keys=True))
    return found


show("schema_names")
show("domains", "*")
show("enums", "*")
models = sa.MetaData()
for schema in None, "shop":
    show("sequence_names", schema)
    views = show("view_names", schema) + show("materialized_view_names", schema)
    for view in views:
        show("view_definition", view, schema)
    for table in show("table_names", schema) + views:
        for subject in "columns pk_constraint foreign_keys indexes unique_constraints check_constraints table_comment".split():
            show(subject, table, schema)
    models.reflect(conn, schema)

# Without models, the downgrade creates all tables. The reflected models should need no migration.
context = MigrationContext.configure(conn, opts={"include_schemas": True, "compare_server_default": True})
for metadata in sa.MetaData(), models:
    code = render_python_code(produce_migrations(context, metadata).downgrade_ops, migration_context=context)
    print(*sorted(line.rstrip(",") for line in code.splitlines()), sep="\n")  # Alembic iterates over sets
