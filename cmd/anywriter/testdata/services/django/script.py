"""Calls one view without a server, for the benchmark's comparison."""

import os
import sys

import django

os.environ["DJANGO_SETTINGS_MODULE"] = "shop.settings"
django.setup()

from shop.urls import endpoints  # Models can be imported only after setup.

endpoints[sys.argv[1]](None)
