from django.contrib.auth.decorators import login_required
from django.http import HttpResponse
from django.shortcuts import redirect
from django.urls import path
from rest_framework.decorators import api_view
from rest_framework.response import Response

from .models import Account


@login_required
def accounts(request):
    if request.method == "GET":
        return HttpResponse(f"{Account.objects.count()} accounts")
    Account.objects.create(name=request.POST["name"])
    response = redirect("/accounts")
    response.set_cookie("greeted", "yes")
    return response


@api_view(["POST"])
def deposits(request):
    """The bug: two deposits at once read the same balance."""
    account = Account.objects.get(name=request.user.username)
    account.balance += request.data["amount"]
    account.save()
    return Response({"balance": account.balance})


urlpatterns = [path("accounts", accounts), path("deposits", deposits)]
