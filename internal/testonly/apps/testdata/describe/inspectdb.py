"""Prints the models that Django's inspectdb writes for DATABASE_URL."""
import os

import django
from django.conf import settings
from django.core.management import call_command
from psycopg2.extensions import parse_dsn

options = parse_dsn(os.environ["DATABASE_URL"])
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}},
    INSTALLED_APPS=["django.contrib.postgres"],
)
django.setup()
call_command("inspectdb", include_views=True, include_partitions=True)
