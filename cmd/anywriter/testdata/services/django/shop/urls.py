"""Each endpoint charges account 1."""

import threading
from contextlib import suppress

from django import db
from django.db.models import F
from django.http import JsonResponse
from django.urls import path

from .models import Account, Charge

AMOUNT = 10
lock = threading.Lock()
endpoints = {}
urlpatterns = []


def endpoint(charge):
    def view(request):
        charge(request.POST.get("key"))
        return JsonResponse({"charged": True})

    endpoints[charge.__name__] = charge
    urlpatterns.append(path(charge.__name__, view))


def debit():
    Account.objects.filter(id=1).update(balance=F("balance") - AMOUNT)


def read_then_write(accounts):
    account = accounts.get(id=1)
    account.balance -= AMOUNT
    account.save()


# Correct.


@endpoint
def atomic(key):
    debit()


@endpoint
@db.transaction.atomic
def transaction(key):
    read_then_write(Account.objects.select_for_update())
    Charge.objects.create(amount=AMOUNT)


@endpoint
def mutex(key):
    with lock:
        read_then_write(Account.objects)


@endpoint
@db.transaction.atomic
def keyed(key):
    _, created = Charge.objects.get_or_create(key=key, amount=AMOUNT)
    if created:
        debit()


# Buggy.


@endpoint
def racy(key):
    read_then_write(Account.objects)


@endpoint
def retrying(key):
    try:
        debit()
    except db.Error:
        db.connection.close()
        debit()


@endpoint
def swallowing(key):
    with suppress(db.Error):
        debit()
