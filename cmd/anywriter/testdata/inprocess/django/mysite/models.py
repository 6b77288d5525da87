from django.db import models


class Account(models.Model):
    name = models.TextField(unique=True)
    balance = models.IntegerField(default=0)
