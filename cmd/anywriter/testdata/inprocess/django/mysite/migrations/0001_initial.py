from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel("Account", [
            ("id", models.BigAutoField(primary_key=True)),
            ("name", models.TextField(unique=True)),
            ("balance", models.IntegerField(default=0)),
        ]),
        migrations.RunSQL("insert into mysite_account (name, balance) values ('reserve', 1000)"),
    ]
