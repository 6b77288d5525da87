from django.contrib.auth.models import User
from django.test import Client, TestCase
from rest_framework.test import APITestCase

from .models import Account


class AccountTest(TestCase):
    """Each test passes only if the rows of earlier tests are gone, and the migration's row is there."""

    @classmethod
    def setUpTestData(cls):
        cls.ann = User.objects.create_user("ann", password="sesame")

    def test_force_login(self):
        self.client.force_login(self.ann)
        response = self.client.post("/accounts", {"name": "ann"})
        self.assertRedirects(response, "/accounts")
        self.assertEqual(self.client.cookies["greeted"].value, "yes")
        self.assertEqual(Account.objects.count(), 2)

    def test_login(self):
        self.assertTrue(self.client.login(username="ann", password="sesame"))
        self.assertContains(self.client.post("/accounts", {"name": "ann"}, follow=True), "2 accounts")

    def test_csrf(self):
        client = Client(enforce_csrf_checks=True)
        client.force_login(self.ann)
        self.assertEqual(client.post("/accounts", {"name": "ann"}).status_code, 403)


class DepositTest(APITestCase):
    def test_anonymous(self):
        self.assertEqual(self.client.post("/deposits", {"amount": 10}, format="json").status_code, 401)

    def test_force_authenticate(self):
        Account.objects.create(name="ann", balance=100)
        self.client.force_authenticate(User.objects.create_user("ann"))
        response = self.client.post("/deposits", {"amount": 10}, format="json")
        self.assertEqual(response.data, {"balance": 110})
        self.assertEqual(Account.objects.get(name="ann").balance, 110)
