from django.db import models


class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    balance = models.IntegerField()

    class Meta:
        db_table = "accounts"


class Charge(models.Model):
    key = models.TextField(unique=True, null=True)
    amount = models.IntegerField()

    class Meta:
        db_table = "charges"
