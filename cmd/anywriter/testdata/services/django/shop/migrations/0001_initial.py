from django.db import migrations, models


class Migration(migrations.Migration):
    operations = [
        migrations.CreateModel(
            "Account",
            [("id", models.IntegerField(primary_key=True, serialize=False)), ("balance", models.IntegerField())],
            options={"db_table": "accounts"},
        ),
        migrations.CreateModel(
            "Charge",
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("key", models.TextField(unique=True, null=True)),
                ("amount", models.IntegerField()),
            ],
            options={"db_table": "charges"},
        ),
        migrations.RunSQL("insert into accounts values (1, 100)"),
    ]
